/** The explanations that `--help` prints below the options of a command. */

import type { Command } from "commander";

const allGroups = `
--all-groups needs API_TOKEN, and a dry run needs the majority of _system. It handles four groups at
a time, and continues after a failure, with exit code 6. It includes objects and state
machines. A group that was first used as an outage began may be unlisted: name it with --group.`;

const explanations: Readonly<Record<string, string>> = {
  get: `
A terminal shows control characters as escapes. A pipe or file gets the exact bytes of one value.`,
  take: `
If the value cannot be written out, the key is put back and the exit code is 7. If that fails too,
the key is saved as JSON in a temporary file, which the error names.`,
  cp: `
A copy that could compact its own --revision is refused. Use backup --revision and restore then.`,
  "sync-kv": `
CLOUDFLARE_API_TOKEN needs the permission Workers KV Storage Read, or Write for --back.
CLOUDFLARE_API_BASE_URL replaces the address of the API. Run the command again to resume or to
catch up. It keeps what your application has written or deleted in the target.

A key that has changed on both sides or is too large is named, and the exit code is 3. Without the
state file, every value that differs counts as changed on both sides. If a daily quota of Workers KV
is used up, the exit code is 4. With --back, a TTL below 60 seconds is raised to 60.`,
  txn: `
The input has three parts, each ended by an empty line: compares, operations if
all of them hold, and operations if not:

  value("seat/12") = "free"

  put seat/12 "alice"

  get seat/12

The input can also be JSON for POST /v1/txn.

Lines take the flags of etcdctl, such as --prefix and --prev-kv, but input that etcdctl would ignore
is refused. Quotes count only at the start of a word, and double quotes allow escapes such as \\n. A
lease id is hexadecimal if it has letters, or 16 digits with a leading zero.`,
  import: `
In a JSON object, each member is a key. A list or NDJSON has entries with "key" and "value", or the
fields that --key and --value name. A warning lists the fields that are not stored. Use --format
ndjson for the output of get --json, and --format object for an object that only looks like a dump.

Quotes around a cell are removed. Use --quotes keep for the output of sqlite3 -tabs or jq's @tsv. An
import that fails partway names the line and the number of stored keys, and exits with 6.

In YAML and TOML, each top-level member is a key, and a nested value is stored as JSON. YAML's False
and TRUE become booleans, and TOML's 10_000 and 0xFF decimal numbers. Other unquoted values keep
their spelling, such as 1.10, dates, and YAML's no and 010. --prefix also renames private keys.`,
  export: `
In CSV, text that a spreadsheet would run as a formula is escaped, as the column "encoding" shows.
"ttl_ms" is the remaining TTL, which starts anew at the import. Numbers in metadata must fit a
double, whereas backup keeps all digits.

The file can be a pipe, device or link, and keeps its mode and owner. Its old content stays until
the new one is complete. If overwriting fails, the error names a temporary file with the export.`,
  backup: `
Only you can read a new file. A backup that fails its checksum never replaces a file. Replacing
anything but a backup of the same group and prefix needs a confirmation. So does a name without a dot
or slash, which may be meant as a command: write ./list for a file named list.`,
  restore: `
A file is checked completely before the first write. From the bucket, --group is the source, and
--exact requires it. "verified" means that the group equals the backup, or for a file that it has
all of the file's keys. If keys differ or only some were written, the exit code is 6.

Ctrl-C stops a restore from the bucket, but the server still writes what it has received of a file.
raftctl then prints the --continue option that completes the restore. In concatenated exports the
last line of a key counts. With --keep-existing, restore them one by one, the newest first.

The output of etcdctl get -w json has no TTLs, so its keys with a lease need --lease-ttl. For an
etcd snapshot, raftctl needs temporary disk space for the keys, and memory for their names.

--all-groups leaves a group or object alone if it has its data, so you can repeat it while your
application runs. With --time or --accept-loss it rolls those back too. It skips deleted objects,
and with --keep-existing always those that have data.`,
  lock: `
The command gets the fencing token as RAFT_LOCK_TOKEN and ETCD_LOCK_REV. raftctl forwards signals.
The lock is held until all processes that the command has started have ended.
The exit code is that of the command. 125: raftctl failed or lost the lock, which
ends the command. 126 and 127: the command cannot run or was not found.

If renewals fail, the processes get SIGKILL at 95% of --ttl, and SIGTERM a fifth of --ttl earlier
(at most 10 s). If the lock is revoked, they get SIGTERM at once and SIGKILL after half a second,
during which only the fencing token protects you. A daemon can escape on macOS, on Windows, and on
Linux without prlimit. Node resets SIGHUP, so use setsid or tmux instead of nohup.

With --etcd or a user, lock and elect take keys below both NAME/ and locks/NAME/ or elections/NAME/.
A user without rights to both needs --etcd-only, and then excludes only clients of the etcd API.`,
  watch: `
If the command fails, raftctl exits with 1. A value that is too large for ETCD_WATCH_VALUE is in the
temporary file that RAFTCTL_VALUE_FILE names.`,
  transfer: `
The group remembers the node that you name, and no longer moves its leadership towards your callers.
Without an id, that choice is cleared.`,
  check: `
It only asks your groups for their status, and writes to two groups named raftctl-check-*, which it
deletes at its end. If its process is killed, delete them and their folders in the bucket. An
admin's token for only those groups is enough, but can't check your groups or the cron trigger.

The exit code is 3 if a test fails. The reports have the server's address, but no token or data.`,
  report: `
It needs an admin of all groups, or API_TOKEN while _system is down, but no leader. A part that
can't be read gets a warning, and the exit code is still 0. The last 100 failed and slow requests
are missing while the region of the first node in RAFT_MEMBERS is down.`,
  login: `
The token is stored in ~/.config/raftctl/settings.json, and is sent only to that server. An address
without a scheme means https://, except on this machine.`,
  status: `
An idle group is refreshed once a minute. --all wakes none, and exits with 4 if one is unavailable.`,
  call: `
raftctl --group EVENT/gig call reserve '"ada"' 2
raftctl --group BOOK/acme call --query total
raftctl call --class EVENT seatsLeft --json

It needs an admin of all groups. Each command has a key of its own, which it prints if it stops
halfway. --class calls four groups at a time, and goes on after a failure.`,
  rows: `
Name an object or a state machine with --group BOOK/acme. Values of storage.put are in the table
replicated_values. In a filter, 42, NULL, x'00ff' and '42' mean what they do in SQL, and ~ means
contains. A page examines at most 5,000 rows, so it can be short or empty although more follow.`,
  work: `
raftctl work list EVENT gig --failing
raftctl work retry EVENT gig --target 'fetch https://pay.example.com'

An effect that is set aside waits for retry or cancel. Both are safe to repeat. list wakes no object.`,
  dump: `
raftctl dump --group BOOK/acme | sqlite3 acme.db

A dump is one transaction. If it breaks off, it loads nothing, and the exit code is not 0.`,
  objects: `
The Worker must mount the HTTP API, and bind the bucket RAFT_BACKUPS. list wakes no object.
restore first saves the data that it replaces, and only --backup selects that copy. It migrates a
backup of an earlier version. Several names or --all need --time, and --all skips deleted objects.
If a restore is interrupted, run it again. A time without an offset is local.
show exits with 4 if the object is unavailable.`,
  members: `
leave puts each new node in the named region with the fewest voters. New groups still start on
RAFT_MEMBERS. If replace or leave is interrupted, run it again. An unknown node gives exit code 3.
${allGroups}`,
  skip: `
First stop the client that sent the command, because its retry would add it again. If a node is down,
wait for it if you can: it may have applied and acknowledged the entry. If the exit code is 4 or 6,
run the command again before you deploy other code.`,
  settle: `
The node becomes the leader, and the others get its data one at a time. If the command is
interrupted, run it again. Replace a node that stays down.`,
  recover: `
It skips a group whose majority responds, and never chooses a node without data. If it recovers a
group but cannot add its voters, the exit code is 6. With --all-groups --yes, it only names the
objects and state machines that need a recovery, also with exit code 6.
${allGroups}`,
};

export function addExplanations(program: Command): void {
  for (const command of program.commands) {
    const explanation = explanations[command.name()];
    if (explanation !== undefined) command.addHelpText("after", explanation);
  }
}
