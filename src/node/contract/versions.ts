/** The versions of a state machine's rules. */

/** For a deploy that changes what a command does. */
export interface VersionHooks {
  /**
   * The newest version of the rules that this code knows. Missing: 0. Raise it when `apply` will reach another state or
   * result than the released code, and continue to apply commands with a lower `CommittedCommand.rules` by the old
   * rules. During a deploy, old and new nodes apply the same log. So the leader uses new rules only after the code of
   * every member knows them. An integer from 0 to 255. A node stops before a command whose rules it does not know.
   * From 6 on, a new group does not wait for an absent member, unless that has reported a number below 6.
   *
   * If you define the hook `predictResult`, it must branch on the command's rules too.
   */
  readonly rules?: number;

  /** Later rules that this code applies if its group already uses them, while a setting holds `rules` back. */
  readonly knownRules?: number;

  /**
   * Whether the leader may use new rules, from version 6 on, as soon as a majority knows them and no member that responds lacks
   * them. A member that returns with older code must then cope with them. Missing: the leader waits for every member.
   */
  readonly needsRules?: boolean;

  /**
   * The first version of the rules by which all members ignore 16 further bytes at the end of a command. The leader puts an id
   * there, so that the Worker can repeat a command whose response was lost (`repeatWrites`). Missing: commands get no id.
   */
  readonly idRules?: number;
}

/** See `StateMachine.idRules`. */
export const commandIdBytes = 16;
