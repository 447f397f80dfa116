/**
 * The users in the keyspace table: one line for each name, merged like the lines of prefixes. What a definition means is
 * the node's business. docs/internals/formats.md "Keyspace table".
 */
import { Buffer } from 'node:buffer';
import { overLimit } from '../errors.ts';
import type { NamedLine } from './named-lines.ts';

/** Names that can be in use or deleted. A merge may exceed it, because dropping a deletion could bring a user back. */
const USER_NAMES_MAX = 4096;
export const USER_DEFINITIONS_BYTES_MAX = 512 * 1024;

export interface UserEntry extends NamedLine {}

export type Users = ReadonlyMap<string, UserEntry>;

/** Throws REPLICATION_KEYSPACE_LIMIT. A deletion, or a change that makes a definition shorter, is never refused. */
export function withUser(users: Users, line: Omit<UserEntry, 'version'>): Users {
  const before = users.get(line.name);
  const made = new Map(users).set(line.name, { ...line, version: (before?.version ?? 0) + 1 });
  if (before === undefined && made.size > USER_NAMES_MAX) {
    throw overLimit(`there are ${USER_NAMES_MAX} user names, deleted ones included; use one of them again`);
  }
  const bytes = [...made.values()].reduce((sum, { definition }) => sum + Buffer.byteLength(definition), 0);
  if (bytes > USER_DEFINITIONS_BYTES_MAX && line.definition.length > (before?.definition.length ?? 0)) {
    throw overLimit(
      `all users together would have more than ${USER_DEFINITIONS_BYTES_MAX} bytes of rules; delete some`,
    );
  }
  return made;
}
