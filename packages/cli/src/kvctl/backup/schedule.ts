/** `kvctl backup --every`: takes backups until the process is told to stop. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { listenForStop } from '../../kvd/stop-signals.ts';
import { type ConnectionTarget, connect } from '../connection.ts';
import type { CommandContext, Output } from '../context.ts';
import { asResult, membersOf } from '../member-connections.ts';
import type { MemberStatus } from '../replies.ts';

/** How long a backup may take to clean up. Exiting at any moment is safe, since the next one cleans up too. */
const STOP_TIMEOUT_MS = 5000;

export interface ScheduleOptions {
  /** From the start of one backup to the start of the next. Backups never overlap. */
  readonly intervalMs: number;
  /** Called for each backup, so that renewed certificates are read. */
  readonly target: () => ConnectionTarget;
}

/** Reports failures and goes on. Throws CliError only if the first backup shows that the command line is wrong. */
export async function repeatBackups(
  output: Output,
  { intervalMs, target }: ScheduleOptions,
  backUp: (context: CommandContext, signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const signal = stopSignal();
  let members: readonly MemberStatus[] = [];
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const nextMs = performance.now() + intervalMs;
    try {
      const seed = await connectToAny(target(), members);
      using connection = seed.connection;
      members = await membersOf(connection);
      await backUp({ ...output, ...seed }, signal);
    } catch (error) {
      if (signal.aborted) return;
      const { code, message, exitCode } = asResult(error);
      if (isFirst && exitCode === EXIT_CODES.usage) throw error;
      const json = JSON.stringify({ error: { code, message, exitCode } });
      output.terminal.err(output.json ? json : `kvctl: the run at ${new Date().toISOString()} failed: ${message}`);
    }
    await sleep(Math.max(0, nextMs - performance.now()), undefined, { signal }).catch(() => {});
  }
}

/** Falls back on the members that the cluster had last time. Throws the failure of the node that was named. */
async function connectToAny(
  named: ConnectionTarget,
  members: readonly MemberStatus[],
): Promise<Pick<CommandContext, 'connection' | 'target'>> {
  let failure: CliError | undefined;
  for (const { host, port } of [named, ...members.filter(({ isLost }) => !isLost)]) {
    const target = { ...named, host, port };
    const connection = await connect(target).catch(asResult);
    if (!(connection instanceof CliError)) return { connection, target };
    failure ??= connection;
  }
  throw failure;
}

function stopSignal(): AbortSignal {
  const controller = new AbortController();
  const stopNow = (): never => process.exit(EXIT_CODES.ok);
  const stop = (): void => {
    controller.abort();
    setTimeout(stopNow, STOP_TIMEOUT_MS).unref();
  };
  listenForStop({ stop, stopNow }, false);
  return controller.signal;
}
