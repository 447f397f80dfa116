/** The processes of one system, each of which syncs every write. */
import { mkdtempSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { HOST } from '../../../shared/load.ts';
import { type Service, serve } from '../../../shared/processes.ts';
import { flags, until } from '../../../shared/systems.ts';
import { Client, type Dial } from '../client.ts';
import type { Site } from '../events.ts';

export interface Place {
  readonly system: string;
  readonly port: number;
  readonly directory: string;
  /** The built tree whose kvd runs. */
  readonly checkout: string;
}

export function dialPort(port: number): Dial {
  return (received, closed) => {
    const socket = connect({ host: HOST, port, noDelay: true });
    socket.on('data', received).on('error', closed).on('close', closed);
    return (bytes) => void socket.write(bytes);
  };
}

export class RealSite implements Site {
  readonly nodes: number;
  readonly wait: Site['wait'] = sleep;
  readonly #place: Place;
  readonly #services: Service[] = [];

  constructor(place: Place) {
    this.#place = place;
    this.nodes = place.system === 'valkey' ? 0 : Number(place.system.at(-1));
  }

  dial(node: number): Dial {
    return dialPort(this.#place.port + node);
  }

  start(node: number): Promise<void> {
    this.#services[node] = this.#serve(node, mkdtempSync(join(this.#place.directory, 'node-')));
    const ping = async (): Promise<boolean> => Boolean(await new Client(this.dial(node)).send([['PING']]));
    return until([this.#services[node]], `n${node}`, ping);
  }

  async stop(node: number): Promise<void> {
    await this.#services[node]?.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#services.map((service) => service.stop()));
  }

  #serve(node: number, data: string): Service {
    const { port, checkout } = this.#place;
    if (this.nodes === 0)
      return serve(
        'valkey-server',
        flags({ port, bind: HOST, dir: data, save: '', appendonly: 'yes', appendfsync: 'always' }),
      );
    const members = Array.from({ length: this.nodes }, (_, i) => `n${i}=${HOST}:${port + i}`).join();
    const wayIn = node < this.nodes ? ['--initial-members', members] : ['--join', `${HOST}:${port}`];
    const settings = flags({ id: `n${node}`, host: HOST, port: port + node, data });
    return serve(process.execPath, [join(checkout, 'packages/cli/dist/bin/kvd.js'), 'start', ...settings, ...wayIn]);
  }
}
