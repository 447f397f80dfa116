import { type Command, createProgram, Option } from '../command-line.ts';
import { InputFiles } from '../input-files.ts';
import { secretVariables, secretWarnings } from '../settings/secrets.ts';
import { addSettingFlags, settingsOf } from '../settings/setting-flags.ts';
import {
  autoscaleSettings,
  devSettings,
  nodeSettings,
  type SettingsOf,
  type SettingsSchema,
} from '../settings/settings.ts';
import type { Terminal } from '../terminal.ts';
import { packageVersion } from '../version.ts';
import { addCertsCommand } from './certs.ts';
import { recordedClusterState } from './cluster-state-file.ts';
import { defaultMemoryBytes, limitForDefault } from './default-memory.ts';
import { addDatabaseCommands } from './db/program.ts';
import { ecsTaskLimitBytes } from './ecs-task.ts';
import { beginWithHeapFlags } from './heap-limit.ts';

/** `kvd`: runs one node, or a cluster of them on this machine, and maintains their files. */
export function createKvdProgram(terminal: Terminal, environment: NodeJS.ProcessEnv): Command {
  const description =
    'Runs kvd nodes, and maintains their files. Settings come from flags, KVD_* variables and a config file, in this order.';
  const program = createProgram({ name: 'kvd', description, version: packageVersion() }, terminal);
  const warnings: string[] = [];

  const start = addSettingFlags(program.command('start').description('run one node'), nodeSettings);
  start
    .addOption(supervisedOption())
    .addOption(new Option('--handed [processes]').hideHelp())
    .action(async () => {
      const files = new InputFiles(environment);
      const taskLimit = await ecsTaskLimitBytes(environment);
      const settings = settingsOf(start, nodeSettings, environment, files, {
        warnings,
        defaults: {
          'max-memory-bytes': ({ cores }) => defaultMemoryBytes(cores as number, limitForDefault(taskLimit)),
          'cluster-state': (others) => recordedClusterState(others['cluster-state-file'] as string | undefined),
        },
      });
      if (typeof taskLimit !== 'number')
        warnings.push(`${taskLimit.message}: no request gets memory beyond max-memory-bytes`);
      const supervised = start.opts()['supervised'] === true;
      const processes: string | true | undefined = start.opts()['handed'];
      const isHanded = processes !== undefined;
      const { refuseBadDirectPort, refuseIdleWeight, refuseOtherCores, startCores } = await import('./cores.ts');
      if (!isHanded) refuseOtherCores(settings);
      if (!isHanded) refuseIdleWeight(settings);
      if (!isHanded) refuseBadDirectPort(settings);
      if (settings.cores > 1) {
        announceStart('kvd start', settings, warnings, terminal);
        terminal.exitCode = await startCores(settings, { supervised }, terminal);
        return;
      }
      beginWithHeapFlags(settings, files.variables);
      announceStart('kvd start', settings, warnings, terminal);
      const { processDependencies, start: runNode } = await import('./start.ts');
      // A parent that was started before an upgrade may give no number.
      const handed = isHanded
        ? { port: settings.port, processes: processes === true ? 1 : Number(processes) }
        : undefined;
      const dependencies = await processDependencies({ supervised, handed }, terminal);
      const outerLimitBytes = typeof taskLimit === 'number' ? taskLimit : 0;
      terminal.exitCode = await runNode(settings, { ...dependencies, outerLimitBytes }, terminal);
    });

  const dev = addSettingFlags(program.command('dev').description('run a cluster on this machine'), devSettings);
  dev.addOption(supervisedOption()).action(async () => {
    const [{ dev: runCluster }, { withDatacenters }] = await Promise.all([import('./dev.ts'), import('./dev-plan.ts')]);
    const supervised = dev.opts()['supervised'] === true;
    const settings = withDatacenters(settingsOf(dev, devSettings, environment, undefined, { warnings }));
    announceStart('kvd dev', settings, warnings, terminal);
    terminal.exitCode = await runCluster(settings, { supervised }, terminal);
  });

  const scale = program.command('autoscale').description('add and remove nodes according to the load');
  addSettingFlags(scale, autoscaleSettings);
  scale.addOption(supervisedOption()).action(async () => {
    const { autoscale } = await import('../scaling/autoscale.ts');
    const settings = settingsOf(scale, autoscaleSettings, environment, undefined, { warnings });
    announceStart('kvd autoscale', settings, warnings, terminal);
    const supervised = scale.opts()['supervised'] === true;
    terminal.exitCode = await autoscale(settings, { supervised }, terminal);
  });
  addCertsCommand(program, terminal);
  addDatabaseCommands(program, terminal);
  return program;
}

/** Replaces the process title, where a secret given as a flag is visible, and prints the warnings about settings. */
function announceStart(
  title: string,
  settings: SettingsOf<SettingsSchema>,
  warnings: readonly string[],
  terminal: Terminal,
): void {
  if (Object.keys(secretVariables(settings)).length > 0) process.title = title;
  // A parent that is kvd has warned already.
  if (process.send === undefined)
    for (const warning of [...warnings, ...secretWarnings(settings)]) terminal.err(`kvd: ${warning}`);
}

function supervisedOption(): Option {
  return new Option('--supervised', 'stop when the parent closes its IPC channel or, without one, stdin');
}
