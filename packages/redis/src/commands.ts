/** The commands of all data types. */
import { FIELD_ACCESS_COMMANDS } from './hashes/field-access.ts';
import { FIELD_EXPIRY_COMMANDS } from './hashes/field-expiry.ts';
import { GEO_COMMANDS } from './geo/geo.ts';
import { HASH_COMMANDS } from './hashes/hashes.ts';
import { LIST_COMMANDS } from './lists/lists.ts';
import { SET_COMMANDS } from './sets/sets.ts';
import { SORTED_SET_COMMANDS } from './sorted-sets/sorted-sets.ts';
import type { DataCommand } from './command.ts';
import { EXPIRY_COMMANDS } from './keys/expiry.ts';
import { KEY_COMMANDS } from './keys/keys.ts';
import { OBJECT_COMMAND } from './keys/object.ts';
import { WHOLE_KEY_COMMANDS } from './keys/whole-keys.ts';
import { STREAM_COMMANDS } from './streams/streams.ts';
import { BIT_COMMANDS } from './strings/bits.ts';
import { CHANGE_COMMANDS } from './strings/changes.ts';
import { HYPERLOGLOG_COMMANDS } from './strings/hyperloglogs.ts';
import { COMPARISON_COMMANDS } from './strings/comparisons.ts';
import { JSON_COMMANDS } from './json/json.ts';
import { LCS_COMMAND } from './strings/lcs.ts';
import { STRING_WRITE_COMMANDS } from './strings/string-writes.ts';
import { STRING_COMMANDS } from './strings/strings.ts';

export const DATA_COMMANDS: readonly DataCommand[] = [
  ...KEY_COMMANDS,
  ...EXPIRY_COMMANDS,
  ...WHOLE_KEY_COMMANDS,
  OBJECT_COMMAND,
  ...STRING_COMMANDS,
  ...STRING_WRITE_COMMANDS,
  ...CHANGE_COMMANDS,
  ...COMPARISON_COMMANDS,
  ...BIT_COMMANDS,
  ...HYPERLOGLOG_COMMANDS,
  LCS_COMMAND,
  ...HASH_COMMANDS,
  ...FIELD_EXPIRY_COMMANDS,
  ...FIELD_ACCESS_COMMANDS,
  ...SET_COMMANDS,
  ...SORTED_SET_COMMANDS,
  ...GEO_COMMANDS,
  ...LIST_COMMANDS,
  ...STREAM_COMMANDS,
  ...JSON_COMMANDS,
];
