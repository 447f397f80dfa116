/**
 * Stands in for the scheduler and the kubelet. It runs each pod's command, preStop hook and readiness probe as the API
 * server describes them, but as plain processes. A directory replaces each mount, and a loopback address replaces 0.0.0.0.
 */
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ApiObject, ControlPlane } from './control-plane.ts';
import {
  attempt,
  type CommandLine,
  CONTAINER_NETWORK,
  containerAddress,
  Daemon,
  type Outcome,
  temporaryDirectory,
  type Variables,
} from './processes.ts';

const SYNC_MS = 300;

interface Container {
  readonly daemon: Daemon;
  readonly variables: Variables;
  /** Replaces a mount path with its directory. */
  readonly translate: (text: string) => string;
  hasExited: boolean;
  isTerminating: boolean;
}

export class Kubelet {
  /** The pod's name for each start of a container. */
  readonly starts: string[] = [];
  /** Pods whose containers are not started, as on a machine that is down. */
  readonly held = new Set<string>();
  readonly #plane: ControlPlane;
  readonly #containers = new Map<string, Container>();
  readonly #hooks = new Set<Daemon>();
  readonly #loop: Promise<void>;
  #isStopped = false;

  constructor(plane: ControlPlane) {
    this.#plane = plane;
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#loop;
    const daemons = [...this.#hooks, ...[...this.#containers.values()].map(({ daemon }) => daemon)];
    await Promise.all(daemons.map((daemon) => daemon.stop('SIGKILL')));
  }

  /** `kubectl exec`. */
  exec(pod: string, command: CommandLine): Promise<Outcome> {
    const { translate, variables } = this.#containers.get(pod)!;
    return attempt(command.map(translate), variables);
  }

  /** `kubectl logs`, for all pods that had this name. */
  log(pod: string): string {
    return readFileSync(this.#logFile(pod), 'utf8');
  }

  volume(pod: string): string {
    return join(this.#plane.directory, `data-${pod}`);
  }

  /** Stops the pod's container until its name is removed from `held`. */
  async hold(pod: string): Promise<void> {
    this.held.add(pod);
    await this.#containers.get(pod)?.daemon.stop();
  }

  /** Kills the pod's container, which restarts on an empty volume. */
  async loseVolume(pod: string): Promise<void> {
    await this.#containers.get(pod)?.daemon.stop('SIGKILL');
    rmSync(this.volume(pod), { recursive: true });
  }

  #logFile(pod: string): string {
    return join(this.#plane.directory, `${pod}.log`);
  }

  async #run(): Promise<void> {
    for (; !this.#isStopped; await sleep(SYNC_MS)) {
      const { items } = await this.#plane.api('GET', 'pods');
      for (const pod of items) {
        // The pod may have been deleted since it was listed.
        await this.#sync(pod).catch((error: Error) => /: 40[49] /.test(error.message) || Promise.reject(error));
      }
    }
  }

  async #sync(pod: ApiObject): Promise<void> {
    const { name, deletionTimestamp } = pod.metadata;
    const container = this.#containers.get(name);
    if (pod.spec.nodeName === undefined) {
      await this.#plane.api('POST', `pods/${name}/binding`, { metadata: { name }, target: { name: 'machine' } });
    } else if (deletionTimestamp !== undefined) await this.#terminate(pod, container);
    else if (container !== undefined && pod.spec.restartPolicy === 'Never') await this.#reportExit(pod, container);
    else if (container?.hasExited !== false && !this.held.has(name)) await this.#start(pod);
    else await this.#probe(pod);
  }

  async #reportExit({ metadata, status }: ApiObject, { hasExited, daemon }: Container): Promise<void> {
    if (!hasExited || status.phase !== 'Running') return;
    const phase = (await daemon.exited) === 0 ? 'Succeeded' : 'Failed';
    await this.#plane.api('PATCH', `pods/${metadata.name}/status`, { status: { phase } });
  }

  async #terminate(pod: ApiObject, container: Container | undefined): Promise<void> {
    const { name, uid } = pod.metadata;
    if (container === undefined || container.hasExited) {
      this.#containers.delete(name);
      await this.#plane.api('DELETE', `pods/${name}`, { gracePeriodSeconds: 0, preconditions: { uid } });
    } else if (!container.isTerminating) {
      container.isTerminating = true;
      if (pod.spec.containers[0].lifecycle === undefined) return void container.daemon.stop();
      const command = pod.spec.containers[0].lifecycle.preStop.exec.command.map(container.translate);
      // Its output is discarded, as in Kubernetes, and it ends with the container.
      const hook = new Daemon(command, '/dev/null', container.variables);
      this.#hooks.add(hook);
      void hook.exited.then(() => container.daemon.stop());
      void container.daemon.exited.then(() => hook.stop('SIGKILL'));
    }
  }

  async #start(pod: ApiObject): Promise<void> {
    const { name } = pod.metadata;
    const [{ command, env, volumeMounts }] = pod.spec.containers;
    const mounts: [string, string][] = [];
    for (const mount of volumeMounts) mounts.push([mount.mountPath, await this.#mount(pod, mount.name)]);
    const translate = (text: string): string => {
      const [path, directory] = mounts.find(([each]) => text.startsWith(each)) ?? ['', ''];
      return text === '0.0.0.0' ? containerAddress(name) : directory + text.slice(path.length);
    };
    const variables: Record<string, string | undefined> = {
      ...CONTAINER_NETWORK,
      TMPDIR: temporaryDirectory(translate),
      KUBERNETES_SERVICE_HOST: '127.0.0.1',
      KUBERNETES_SERVICE_PORT: `${this.#plane.port}`,
    };
    for (const { name: variable, value, valueFrom } of env) {
      variables[variable] =
        valueFrom === undefined
          ? translate(value.replace(/\$\((\w+)\)/g, (whole: string, other: string) => variables[other] ?? whole))
          : await this.#lookUp(pod, valueFrom);
    }
    const daemon = new Daemon(command.map(translate), this.#logFile(name), variables);
    const container = { daemon, variables, translate, hasExited: false, isTerminating: false };
    void daemon.exited.then(() => (container.hasExited = true));
    this.#containers.set(name, container);
    this.starts.push(name);
    await this.#report(pod, false);
  }

  async #lookUp(pod: ApiObject, { fieldRef, secretKeyRef, configMapKeyRef }: ApiObject): Promise<string | undefined> {
    if (fieldRef !== undefined) return pod.metadata[fieldRef.fieldPath.replace('metadata.', '')];
    if (secretKeyRef !== undefined)
      return atob((await this.#plane.api('GET', `secrets/${secretKeyRef.name}`)).data[secretKeyRef.key]);
    return (await this.#plane.api('GET', `configmaps/${configMapKeyRef.name}`)).data?.[configMapKeyRef.key];
  }

  async #mount(pod: ApiObject, name: string): Promise<string> {
    const { configMap, secret, projected, persistentVolumeClaim } = pod.spec.volumes.find(
      (volume: ApiObject) => volume.name === name,
    );
    const directory = join(this.#plane.directory, persistentVolumeClaim?.claimName ?? `${name}-${pod.metadata.uid}`);
    mkdirSync(directory, { recursive: true });
    if (projected !== undefined) {
      const path = `serviceaccounts/${pod.spec.serviceAccountName}/token`;
      writeFileSync(join(directory, 'token'), (await this.#plane.api('POST', path, { spec: {} })).status.token);
      copyFileSync(this.#plane.authorityFile, join(directory, 'ca.crt'));
    } else if ((configMap ?? secret) !== undefined) {
      const path = secret === undefined ? `configmaps/${configMap.name}` : `secrets/${secret.secretName}`;
      for (const [file, content] of Object.entries<string>((await this.#plane.api('GET', path)).data))
        writeFileSync(join(directory, file), content, secret === undefined ? 'utf8' : 'base64');
    }
    return directory;
  }

  async #probe(pod: ApiObject): Promise<void> {
    const [{ readinessProbe, ports }] = pod.spec.containers;
    if (readinessProbe === undefined) return;
    const { containerPort } = ports.find(({ name }: ApiObject) => name === readinessProbe.httpGet.port);
    const url = `http://${containerAddress(pod.metadata.name)}:${containerPort}${readinessProbe.httpGet.path}`;
    const response = await fetch(url, { method: 'HEAD', signal: AbortSignal.timeout(5000) }).catch(() => undefined);
    if ((response?.ok === true) !== isReady(pod)) await this.#report(pod, !isReady(pod));
  }

  async #report({ metadata }: ApiObject, ready: boolean): Promise<void> {
    const condition = { type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: new Date().toISOString() };
    await this.#plane.api('PATCH', `pods/${metadata.name}/status`, {
      status: { phase: 'Running', conditions: [condition] },
    });
  }
}

export function isReady({ status }: ApiObject): boolean {
  return status.conditions?.some((each: ApiObject) => each.type === 'Ready' && each.status === 'True') === true;
}
