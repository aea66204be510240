/** Accounts that are stored by id, and found by a unique email address. See docs/build/recipes.md. */

import type { RaftClient } from "durable-raft/client";

export interface Account {
  email: string;
  name: string;
}

export interface Accounts {
  /** After an ambiguous error, call it again with the same id. If the first attempt did commit, it returns `exists`. */
  createAccount: (id: string, account: Account) => Promise<"created" | "exists" | "taken">;
  changeEmail: (id: string, email: string) => Promise<"changed" | "missing" | "taken">;
  deleteAccount: (id: string) => Promise<void>;
  findByEmail: (email: string) => Promise<(Account & { id: string }) | null>;
}

const accountKey = (id: string) => `accounts/${id}`;
/** Addresses that count as the same must have the same key. Without `normalize`, "ë" would have two spellings. */
const emailKey = (email: string) => `account-emails/${email.trim().toLowerCase().normalize()}`;

/**
 * Each function changes both keys of an account in one transaction. If two users ask for one address at the same time, both
 * read that it is free. The first commit wins. The other one conflicts, runs again, and returns `taken`.
 */
export function accountsOf(raft: RaftClient): Accounts {
  const createAccount = (id: string, account: Account) =>
    raft.transaction(async (tx) => {
      if ((await tx.get(accountKey(id))) !== null) return "exists";
      if ((await tx.get(emailKey(account.email))) !== null) return "taken";
      await tx.put(emailKey(account.email), id);
      await tx.putJson(accountKey(id), account);
      return "created";
    });

  const changeEmail = (id: string, email: string) =>
    raft.transaction(async (tx) => {
      const account = await tx.getJson<Account>(accountKey(id));
      if (account === null) return "missing";
      const owner = await tx.getText(emailKey(email));
      if (owner !== null && owner !== id) return "taken";
      await tx.delete(emailKey(account.email));
      await tx.put(emailKey(email), id);
      await tx.putJson(accountKey(id), { ...account, email });
      return "changed";
    });

  const deleteAccount = (id: string) =>
    raft.transaction(async (tx) => {
      const account = await tx.getJson<Account>(accountKey(id));
      if (account === null) return;
      await tx.delete(emailKey(account.email));
      await tx.delete(accountKey(id));
    });

  /** Both reads see the same revision, so the account that it returns has this address. */
  const findByEmail = (email: string) =>
    raft.transaction(async (tx) => {
      const id = await tx.getText(emailKey(email));
      if (id === null) return null;
      const account = await tx.getJson<Account>(accountKey(id));
      return account && { id, ...account };
    });

  return { createAccount, changeEmail, deleteAccount, findByEmail };
}
