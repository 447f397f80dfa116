/** The same experiment for kvd and etcd: writes go to a healthy member while another member pauses. */
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { etcdRequest, HOST } from '../../shared/load.ts';
import { ETCD, etcdClientPort, etcdLeader, type Place } from '../../shared/systems.ts';
import { withDirectory } from '../../shared/places.ts';
import type { Service } from '../../shared/processes.ts';
import { Cluster } from './cluster.ts';
import { offer, randomKey, REQUEST_TIMEOUT_MS, type Sample, type Send, warmUp } from './load.ts';
import { PAUSE_MS, pause } from './phases.ts';

export const TIMELINE = { pauseFromMs: 3000, pauseUntilMs: 3000 + PAUSE_MS, endMs: 7000 + PAUSE_MS } as const;

export function kvdTimeline(port: number): Promise<Sample[]> {
  return Cluster.run({ port, isProxied: false, commands: ['SET'] }, async (cluster) => {
    await cluster.untilHealthy();
    return writeAcrossPause(cluster.send, cluster.third);
  });
}

/** Pauses the leader, and writes through a follower. */
export function etcdTimeline(port: number): Promise<Sample[]> {
  return withDirectory(async (directory) => {
    const services = ETCD.serve(port, directory) as [Service, ...Service[]];
    const place: Place = { port, directory, services };
    let session: ClientHttp2Session | undefined;
    try {
      const leader = await etcdLeader(place);
      const follower = connect(`http://${HOST}:${etcdClientPort(port, (leader + 1) % services.length)}`);
      // Each request reports the error too.
      session = follower.on('error', () => {});
      const send: Send = () => put(follower);
      await warmUp(send, ['SET']);
      if ((await etcdLeader(place)) !== leader) throw new Error('the leader of etcd changed during the warm-up');
      return await writeAcrossPause(send, services[leader] as Service);
    } finally {
      session?.destroy();
      for (const service of services) service.signal('SIGKILL');
      await Promise.all(services.map((service) => service.stop()));
    }
  });
}

async function writeAcrossPause(send: Send, paused: Service): Promise<Sample[]> {
  const fault = sleep(TIMELINE.pauseFromMs).then(() => pause(paused, PAUSE_MS));
  const [samples] = await Promise.all([offer(send, ['SET'], TIMELINE.endMs), fault]);
  return samples;
}

/** One gRPC call. Its status is in the trailers, or in the headers if the reply has no body. */
function put(session: ClientHttp2Session): Promise<void> {
  return new Promise((resolve, reject) => {
    const stream = session.request(
      { ':method': 'POST', ':path': '/etcdserverpb.KV/Put', 'content-type': 'application/grpc', te: 'trailers' },
      { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) },
    );
    const settle = ({ 'grpc-status': status, 'grpc-message': message }: IncomingHttpHeaders): void => {
      if (status === '0') resolve();
      else if (status !== undefined) reject(new Error(`${message}`));
    };
    stream.on('response', settle).on('trailers', settle).on('error', reject);
    stream.on('close', () => reject(new Error('the stream closed without a status')));
    stream.resume().end(etcdRequest('Put', randomKey('key')));
  });
}
