// The broker's messages advise commands and routes. The console has pages and buttons for many.

import { capitalized, reworded } from "./format.js";

/**
 * A command without its first word or its arguments, and the console's way to do the same.
 * @type {[command: string, control: string][]}
 */
const CONTROLS = [
  ["acl create", "“Create ACL” on the page Access"],
  ["acl explain", "“Explain” on the page Access"],
  ["backup now", "“Back up now” on the page Backups"],
  ["backup resume-expiry", "“Resume expiry” on the page Backups"],
  ["backup status", "the page Backups"],
  ["cluster info", "the page Nodes"],
  ["group delete", "“Delete” on the page of the group"],
  ["group seek", "“Reset offsets” on the page of the group"],
  ["mirror status", "the page Mirrors"],
  ["queue alter", "“Change settings” on the page of the queue"],
  ["queue cancel", "“Cancel” on the page of the queue"],
  ["queue create", "“Create queue” on the page Queues"],
  ["queue peek", "the page of the queue"],
  ["queue purge", "“Purge” on the page of the queue"],
  ["queue redrive", "“Redrive all” on the page of the queue"],
  ["queue resume", "“Resume” on the page of the queue"],
  ["queue schedule list", "the page of the queue"],
  ["queue schedule resume", "“Resume” under the schedules of the queue"],
  ["topic alter-replication", "“Change replicas” under the partitions of the topic"],
  ["topic trim", "“Trim” on the page of the topic"],
];

/**
 * Applied in this order.
 * @type {[RegExp, string][]}
 */
const WORDS = [
  [/^invalid (body|parameter): /, ""],
  [/; repeat the dry run$/, ""],
  [/see (\/v1\/cluster( or `[^`]*`)?|`laminarmq cluster health`)/g, "see the overview"],
  [/see \/v1\/acls\/explanation/, "see “Explain” on the page Access"],
  [/see \/v1\/(nodes|mirrors)/, "see the list of $1"],
  ...CONTROLS.flatMap(
    ([command, control]) =>
      /** @type {[RegExp, string][]} */ ([
        [new RegExp(`\\brun \`laminarmq ${command}( [^\`]*)?\``, "g"), `use ${control}`],
        [new RegExp(`\`laminarmq ${command}( [^\`]*)?\``, "g"), control],
      ]),
  ),
  [/`([^`]*)`/g, "“$1”"],
];

/** @param {string} message of the broker */
export const worded = (message) => capitalized(reworded(message, WORDS));
