/** Where the nodes that `kvd autoscale` wants come from: processes on this machine, or whatever a command does. */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { parseDuration } from '../duration.ts';
import { CliError } from '../errors.ts';
import { type PlannedNode, planNode, portUses } from '../kvd/dev-plan.ts';
import { putAside } from '../kvd/growth.ts';
import { spawnNode } from '../kvd/node-process.ts';
import { requireFreePorts } from '../kvd/ports.ts';
import { startTimer, Supervisor } from '../kvd/supervisor.ts';
import type { AutoscaleSettings } from '../settings/settings.ts';

export interface Provisioner {
  /** Starts a node under this name, which asks the member at `joinAt` (host:port) to be taken in. Throws CliError. */
  add(id: string, joinAt: string): Promise<void>;
  /** The node has left the cluster, or never came. Throws CliError. */
  remove(id: string): Promise<void>;
  /** Stops the processes that the provisioner runs itself. Called once. */
  stop(): Promise<void>;
  killAll(): void;
}

const STOP_TIMEOUT_MS = 15_000;

/** Runs each node under its own supervisor. Nodes from an earlier run are started again. */
export class LocalNodes implements Provisioner {
  readonly #settings: AutoscaleSettings;
  readonly #report: (line: string) => void;
  readonly #running = new Map<string, Supervisor>();

  constructor(settings: AutoscaleSettings, report: (line: string) => void) {
    this.#settings = settings;
    this.#report = report;
    const present = existsSync(settings.data) && !settings['dry-run'] ? readdirSync(settings.data) : [];
    for (const id of present)
      if (numberOf(id, settings.name) !== undefined) this.#start(planLocalNode(settings, id, settings.join));
  }

  /** The nodes that `stop` would stop. */
  get running(): readonly string[] {
    return [...this.#running.keys()];
  }

  async add(id: string, joinAt: string): Promise<void> {
    const node = planLocalNode(this.#settings, id, joinAt);
    await requireFreePorts(portUses([node]), `--port ${this.#settings.port + 100}`);
    this.#start(node);
  }

  #start(node: PlannedNode): void {
    const { id, data, flags } = node;
    const restartDelayMs = parseDuration(this.#settings['restart-delay']) ?? 0;
    const supervisor = new Supervisor(
      { ids: [id], first: id, restartDelayMs, stopTimeoutMs: STOP_TIMEOUT_MS },
      {
        spawn: (_, events) => spawnNode(flags, this.#settings, events),
        after: startTimer,
        report: this.#report,
        allReady: () => {},
        left: () => {
          this.#running.delete(id);
          putAside(data);
        },
        failed: () => void this.#running.delete(id),
      },
    );
    this.#running.set(id, supervisor);
    supervisor.start();
  }

  async remove(id: string): Promise<void> {
    await this.#end(id);
    putAside(planLocalNode(this.#settings, id, this.#settings.join).data);
  }

  async #end(id: string): Promise<void> {
    const supervisor = this.#running.get(id);
    if (supervisor !== undefined) await new Promise<void>((resolve) => supervisor.stop(resolve));
    this.#running.delete(id);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((id) => this.#end(id)));
  }

  killAll(): void {
    for (const supervisor of this.#running.values()) supervisor.killAll();
  }
}

/** `joinAt`: host:port of the member that it asks to be taken in. */
export function planLocalNode(settings: AutoscaleSettings, id: string, joinAt: string): PlannedNode {
  const { datacenter, zone, name } = settings;
  const place = { ...(datacenter !== undefined && { datacenter }), ...(zone !== undefined && { zone }) };
  return planNode(settings, { id, number: numberOf(id, name) ?? 1 }, { join: joinAt, ...place });
}

/** The number in a name such as auto-3; undefined if the name is not one of ours. */
export function numberOf(id: string, name: string): number | undefined {
  const number = id.startsWith(`${name}-`) ? id.slice(name.length + 1) : '';
  return /^[1-9]\d{0,4}$/.test(number) ? Number(number) : undefined;
}

/** Runs one shell command for everything, which learns from KVD_ACTION, KVD_NODE and KVD_JOIN what is wanted. */
export class CommandProvisioner implements Provisioner {
  readonly #command: string;
  readonly #report: (line: string) => void;
  #running: ChildProcess | undefined;

  constructor(command: string, report: (line: string) => void) {
    this.#command = command;
    this.#report = report;
  }

  add(id: string, joinAt: string): Promise<void> {
    return this.#run('add', id, joinAt);
  }

  remove(id: string): Promise<void> {
    return this.#run('remove', id, '');
  }

  #run(action: 'add' | 'remove', id: string, joinAt: string): Promise<void> {
    const env = { ...process.env, KVD_ACTION: action, KVD_NODE: id, KVD_JOIN: joinAt };
    return new Promise((resolve, reject) => {
      const child = spawn(this.#command, { shell: true, env, stdio: ['ignore', 'inherit', 'inherit'] });
      this.#running = child;
      const fail = (why: string) =>
        reject(new CliError('CLI_COMMAND_FAILED', `the provisioner could not ${action} ${id}: ${why}`));
      child.on('error', (error) => fail(error.message));
      child.on('exit', (code, signal) => {
        if (code !== 0) return fail(signal === null ? `exit code ${code}` : `killed by ${signal}`);
        this.#report(`the provisioner has finished: ${action} ${id}`);
        resolve();
      });
    });
  }

  /** This program does not stop what a command has started. */
  async stop(): Promise<void> {}

  killAll(): void {
    this.#running?.kill('SIGKILL');
  }
}
