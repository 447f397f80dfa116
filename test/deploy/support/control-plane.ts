/** A real Kubernetes control plane on loopback: etcd, the API server and, if asked for, the controllers. */
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { vi } from 'vitest';
import { freeBasePort } from '../../integration/support/free-ports.ts';
import { attempt, type CommandLine, Daemon, type Outcome, succeed } from './processes.ts';

export const CHART = 'deploy/helm/kvd';
export const NAMESPACE = 'store';
const CONTROLLERS = 'statefulset,deployment,replicaset,job,serviceaccount,disruption,garbagecollector,pvc-protection';

// biome-ignore lint/suspicious/noExplicitAny: the API server validates these objects.
export type ApiObject = Record<string, any>;

export class ControlPlane {
  readonly directory = mkdtempSync(join(tmpdir(), 'kvd-kubernetes-'));
  readonly authorityFile = join(this.directory, 'ca.crt');
  port = 0;
  readonly #token = randomUUID();
  readonly #kubeconfig = join(this.directory, 'kubeconfig');
  readonly #daemons: Daemon[] = [];

  async start(): Promise<void> {
    this.port = await freeBasePort(3);
    const file = (name: string): string => join(this.directory, name);
    const [etcd, etcdPeers] = [1, 2].map((offset) => `http://127.0.0.1:${this.port + offset}`);
    await this.#writeCredentials();
    this.#run([
      ...['etcd', `--data-dir=${file('etcd')}`, '--unsafe-no-fsync', `--listen-peer-urls=${etcdPeers}`],
      ...[`--listen-client-urls=${etcd}`, `--advertise-client-urls=${etcd}`],
    ]);
    // The API server exits if etcd does not answer within seconds, which a busy machine can exceed.
    await this.#waitFor(() => fetch(`${etcd}/health`));
    this.#run([
      ...['kube-apiserver', `--etcd-servers=${etcd}`, '--bind-address=127.0.0.1', `--secure-port=${this.port}`],
      ...['--advertise-address=127.0.0.1', '--endpoint-reconciler-type=none', '--service-cluster-ip-range=10.0.0.0/24'],
      ...[`--tls-cert-file=${file('localhost.crt')}`, `--tls-private-key-file=${file('localhost.key')}`],
      ...['--authorization-mode=RBAC', `--token-auth-file=${file('tokens')}`, '--service-account-issuer=test'],
      ...['key-file', 'signing-key-file'].map((flag) => `--service-account-${flag}=${file('accounts.key')}`),
    ]);
    await this.#waitFor(() => this.api('GET', '/readyz'));
    // The strictest pod security standard.
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await this.api('POST', '/api/v1/namespaces', { metadata: { name: NAMESPACE, labels } });
  }

  /** Waits until the daemon that was started last answers. If it does not, the error has the end of its log. */
  async #waitFor(ask: () => Promise<unknown>): Promise<void> {
    await vi.waitFor(ask, { timeout: 120_000, interval: 500 }).catch((cause) => {
      throw new Error(`the control plane did not start:\n${this.#daemons.at(-1)?.log.slice(-3000)}`, { cause });
    });
  }

  startControllers(): void {
    const flags = ['--secure-port=0', '--leader-elect=false', `--controllers=${CONTROLLERS}`];
    this.#run(['kube-controller-manager', `--kubeconfig=${this.#kubeconfig}`, ...flags]);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#daemons.map((daemon) => daemon.stop('SIGKILL')));
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** The Secret `tls` for a release named kvd. Its files stay in `directory`. */
  async createTlsSecret(directory: string): Promise<void> {
    await succeed(['kvd', 'certs', directory, `node,*.kvd-peers.${NAMESPACE}.svc.cluster.local`]);
    const files = { 'tls.crt': 'node.crt', 'tls.key': 'node.key', 'ca.crt': 'ca.crt' };
    const data = Object.entries(files).map(([key, file]) => [key, readFileSync(join(directory, file), 'base64')]);
    await this.api('POST', 'secrets', { metadata: { name: 'tls' }, data: Object.fromEntries(data) });
  }

  /** Runs helm or kubectl against this API server. */
  attempt(...command: CommandLine): Promise<Outcome> {
    return attempt(command, this.#variables());
  }

  succeed(...command: CommandLine): Promise<string> {
    return succeed(command, this.#variables());
  }

  /** A path without a leading slash names a core object in the namespace, as in `pods/kvd-0`. */
  async api(method: string, path: string, body?: object): Promise<ApiObject> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const content = body === undefined ? '' : JSON.stringify(body);
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': type, 'content-length': content.length };
    const url = `https://127.0.0.1:${this.port}${path.startsWith('/') ? '' : `/api/v1/namespaces/${NAMESPACE}/`}${path}`;
    const response = await new Promise<import('node:http').IncomingMessage>((resolve, reject) => {
      request(url, { method, headers, ca: readFileSync(this.authorityFile) }, resolve)
        .on('error', reject)
        .end(content);
    });
    const reply = await text(response);
    if ((response.statusCode ?? 500) >= 300) throw new Error(`${method} ${path}: ${response.statusCode} ${reply}`);
    return reply.startsWith('{') ? JSON.parse(reply) : {};
  }

  #variables(): Record<string, string> {
    const caches = ['KUBECACHEDIR', 'HELM_CACHE_HOME', 'HELM_CONFIG_HOME', 'HELM_DATA_HOME'];
    const entries = caches.map((name) => [name, join(this.directory, name)]);
    return { KUBECONFIG: this.#kubeconfig, ...Object.fromEntries(entries) };
  }

  #run(command: CommandLine): void {
    this.#daemons.push(new Daemon(command, join(this.directory, `${command[0]}.log`)));
  }

  async #writeCredentials(): Promise<void> {
    await succeed(['kvd', 'certs', this.directory, 'localhost']);
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    writeFileSync(join(this.directory, 'accounts.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
    writeFileSync(join(this.directory, 'tokens'), `${this.#token},admin,admin,system:masters\n`);
    const cluster = { server: `https://127.0.0.1:${this.port}`, 'certificate-authority': this.authorityFile };
    const config = {
      ...{ apiVersion: 'v1', kind: 'Config', 'current-context': 'test' },
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test', namespace: NAMESPACE } }],
    };
    writeFileSync(this.#kubeconfig, JSON.stringify(config), { mode: 0o600 });
  }
}
