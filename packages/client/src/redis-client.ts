/** What this package uses of node-redis. */
import type { CommandParser, RedisArgument, RedisModules } from '@redis/client';
import type { NON_STICKY_COMMANDS } from '@redis/client/dist/lib/commands/index.js';

export type { CommandParser, RedisArgument, TypeMapping } from '@redis/client';
/** A value as the client's type mapping has it: a string, or a Buffer where the caller asks for bytes. */
export type { BlobStringReply } from '@redis/client/dist/lib/RESP/types.js';
export type { CommandSignature } from '@redis/client/dist/lib/RESP/types.js';

/** The commands of one module: what follows `client.kvd.`. */
export type ModuleCommands = RedisModules[string];

/** The names of node-redis's methods for the commands that are not bound to one connection. */
export type CommandName = keyof typeof NON_STICKY_COMMANDS;

export type Command = ModuleCommands[string];

/** node-redis's definitions of the Redis commands, and the parser that they write to. */
export interface Definitions {
  readonly commands: Readonly<Record<string, Command>>;
  readonly Parser: new (keyPrefix?: RedisArgument) => CommandParser;
  /** Whether the parsed command changes nothing, so that it can be repeated. */
  isRead(command: Command, parser: CommandParser): boolean;
}

let definitions: Promise<Definitions> | undefined;

/** The import is dynamic, because kvctl and the console use `kvdModule` and must start without loading node-redis. */
export function loadDefinitions(): Promise<Definitions> {
  definitions ??= Promise.all([
    import('@redis/client/dist/lib/commands/index.js'),
    import('@redis/client/dist/lib/client/parser.js'),
    import('@redis/client/dist/lib/command-metadata/index.js'),
  ]).then(([{ NON_STICKY_COMMANDS }, { BasicCommandParser }, { defaultCommandMetadata }]) => ({
    commands: NON_STICKY_COMMANDS as Definitions['commands'],
    Parser: BasicCommandParser,
    // node-redis marks PUBLISH as read-only, because a replica may run it.
    isRead: ({ IS_READ_ONLY }, { commandIdentifier }) =>
      defaultCommandMetadata.lookup(commandIdentifier)?.flags?.includes('readonly') === true ||
      (IS_READ_ONLY === true && commandIdentifier.command !== 'PUBLISH'),
  }));
  return definitions;
}
