/** Lists the commands, flags and config keys of a checkout's `kvd` and `kvctl`, and the fields that `--json` prints. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from '../../../packages/cli/src/command-line.ts';
import { FakeTerminal } from '../../../packages/cli/test/fake-terminal.ts';

type Programs = typeof import('../../../packages/cli/src/index.ts');
type Settings = typeof import('../../../packages/cli/src/settings/settings.ts');
type CommandLine = typeof import('../../../packages/cli/src/command-line.ts');

const SCHEMAS = { start: 'nodeSettings', dev: 'devSettings', autoscale: 'autoscaleSettings' } as const;

const load = <Module>(checkout: string, file: string): Promise<Module> =>
  import(join(checkout, 'packages/cli/src', file));

export async function commandLineEntries(checkout: string): Promise<string[]> {
  const { createKvctlProgram, createKvdProgram } = await load<Programs>(checkout, 'index.ts');
  // Up to 0.5.0, the file had no folder.
  const hasFolder = existsSync(join(checkout, 'packages/cli/src/settings'));
  const settings = await load<Settings>(checkout, hasFolder ? 'settings/settings.ts' : 'settings.ts');
  const programs = [createKvdProgram(new FakeTerminal(), {}), createKvctlProgram(new FakeTerminal())];
  const keys = Object.entries(SCHEMAS).flatMap(([command, schema]) =>
    (schema in settings ? settings.listSettings(settings[schema]) : []).map(
      ({ name }) => `config kvd ${command} ${name}`,
    ),
  );
  return [...programs.flatMap((program) => flagsOf(program, 'flag')), ...keys];
}

function flagsOf(command: Command, parent: string): string[] {
  const path = `${parent} ${command.name()}`;
  const flags = command.options.flatMap(({ short, long, hidden, argChoices = [] }) =>
    hidden ? [] : [short, long, ...argChoices.map((choice) => `${long} ${choice}`)],
  );
  const choices = command.registeredArguments.flatMap(({ argChoices = [] }) => argChoices);
  return [
    path,
    ...command.aliases().map((alias) => `${parent} ${alias}`),
    ...[...flags, ...choices].filter((word) => word !== undefined).map((word) => `${path} ${word}`),
    ...command.commands.flatMap((subcommand) => flagsOf(subcommand, path)),
  ];
}

/**
 * Runs `line` with `--json` and the `extra` arguments, and lists the fields of its output. A command that the checkout
 * does not have only lists the fields of an error.
 */
export async function jsonEntries(checkout: string, line: string, extra: readonly string[]): Promise<string[]> {
  const { createKvctlProgram, createKvdProgram } = await load<Programs>(checkout, 'index.ts');
  const { runProgram } = await load<CommandLine>(checkout, 'command-line.ts');
  const [name, ...args] = line.split(' ');
  const terminal = new FakeTerminal();
  const program = name === 'kvd' ? createKvdProgram(terminal, {}) : createKvctlProgram(terminal);
  await runProgram(program, [...args, ...extra, '--json'], terminal);
  const errors = terminal.errors.filter((text) => text.startsWith('{'));
  return [
    ...terminal.output
      .flatMap((text) => text.split('\n'))
      .flatMap((text) => fieldsOf(JSON.parse(text), `json ${line} `)),
    ...errors.flatMap((text) => fieldsOf(JSON.parse(text), `json ${name} `)),
  ];
}

/** The paths of all properties. The `info` of `kvctl status` repeats INFO, which has its own entries. */
export function fieldsOf(value: unknown, path: string): string[] {
  if (Array.isArray(value)) return value.flatMap((element) => fieldsOf(element, `${path}[]`));
  if (typeof value !== 'object' || value === null || path.endsWith(' .info')) return [];
  return Object.entries(value).flatMap(([name, field]) => [`${path}.${name}`, ...fieldsOf(field, `${path}.${name}`)]);
}
