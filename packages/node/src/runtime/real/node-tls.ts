/**
 * TLS for the client, peer and admin ports. The first bytes of a connection tell TLS from plain text, so one port takes
 * both while a cluster switches over, and a client that lacks TLS can be told so.
 *
 * A connection reaches the node only after its handshake. Until then it counts against PENDING_MAX and HANDSHAKE_MS.
 */
import type { Buffer } from 'node:buffer';
import net from 'node:net';
import tls from 'node:tls';
import { addressText } from '../address.ts';
import { LimitedWarnings } from '../limited-warnings.ts';
import { type CertificateFiles, CertificateWatch } from './node-certificates.ts';
import { TlsBuffers, type TlsMemory } from './node-tls-buffers.ts';
import type { Address, CertificateReport, Runtime, TlsStatus } from '../runtime.ts';

/** Connections of one port that have not finished their handshake. When one more arrives, the oldest is closed. */
export const PENDING_MAX = 1024;
const HANDSHAKE_MS = 10_000;
const HANDSHAKE_RECORD = 0x16;
const CLIENT_HELLO = 0x01;
const TLS_REQUIRED = '-ERR kvd: this port requires TLS; connect with rediss:// or --tls\r\n';

export interface TlsSettings extends CertificateFiles {
  readonly tlsClients: 'allow' | 'require' | 'mutual';
  readonly tlsPeers: 'allow' | 'prefer' | 'require';
  /** Absent: the memory of clients has no bound. */
  readonly clientMemory?: TlsMemory;
}

interface Port {
  readonly name: 'client' | 'peer' | 'admin';
  readonly takesPlain: boolean;
  readonly needsCertificate: boolean;
  /** It never listens: it only shakes hands on the connections that it is given. */
  readonly server: tls.Server;
  /** By the address of the other end, oldest first. */
  readonly pending: Map<string, Pending>;
}

interface Pending {
  readonly socket: net.Socket;
  readonly timer: NodeJS.Timeout;
  readonly accept: (socket: net.Socket) => void;
}

export class NodeTls implements TlsStatus {
  refusals = 0;
  readonly #settings: TlsSettings;
  readonly #runtime: Pick<Runtime, 'clock' | 'log'>;
  readonly #certificates: CertificateWatch;
  readonly #warnings = new LimitedWarnings();
  readonly #clientBuffers: TlsBuffers | undefined;
  readonly #clients: Port;
  readonly #peers: Port;
  readonly #admin: Port;

  /** Throws NODE_BAD_CONFIG if the files cannot be used. */
  constructor(settings: TlsSettings, runtime: Pick<Runtime, 'clock' | 'log'>) {
    const { tlsClients, tlsPeers } = settings;
    this.#settings = settings;
    this.#runtime = runtime;
    this.#certificates = new CertificateWatch(settings, runtime.log, () => {
      for (const { server } of [this.#clients, this.#peers, this.#admin])
        server.setSecureContext(this.#certificates.current.options);
    });
    this.#clientBuffers = settings.clientMemory && new TlsBuffers(settings.clientMemory);
    this.#clients = this.#port('client', tlsClients === 'allow', tlsClients === 'mutual');
    this.#peers = this.#port('peer', tlsPeers !== 'require', true);
    this.#admin = this.#port('admin', true, tlsClients === 'mutual');
  }

  get expiresAtMs(): number {
    return this.#certificates.current.expiresAtMs;
  }

  get certificates(): CertificateReport {
    return this.#certificates.report;
  }

  verify(peerName: () => string | undefined): Promise<void> {
    const { tlsClients, tlsPeers } = this.#settings;
    const verifiesClients = tlsClients === 'mutual';
    return this.#certificates.verify(() => ({
      peerName: tlsPeers === 'allow' ? undefined : peerName(),
      verifiesClients,
    }));
  }

  stop(): void {
    this.#certificates.stop();
    for (const { pending } of [this.#clients, this.#peers, this.#admin])
      for (const { socket } of pending.values()) socket.destroy();
  }

  /** Dials the address with TLS. Returns undefined if it is to be dialled in plain text. */
  dial(
    { host, port, certifiedAs = host, isForClients }: Address,
    options: net.SocketConstructorOpts,
  ): net.Socket | undefined {
    const { tlsClients, tlsPeers } = this.#settings;
    if (tlsPeers === 'allow' && (isForClients !== true || tlsClients === 'allow')) return undefined;
    const socket = tls.connect({
      ...{ host, port, ...options },
      secureContext: this.#certificates.current.context,
      rejectUnauthorized: true,
      checkServerIdentity: (_, certificate) => tls.checkServerIdentity(certifiedAs, certificate),
      ...(net.isIP(certifiedAs) === 0 && { servername: certifiedAs }),
    });
    const failed = ({ message, reason = message }: Error & { readonly reason?: string }): void => {
      const to = addressText(host, port);
      this.#warnings.warn(this.#runtime, 'tls-handshake-failed', to, { to, why: reason });
    };
    return socket
      .once('connect', () => socket.once('error', failed))
      .once('secureConnect', () => socket.off('error', failed));
  }

  /** Calls `accept` with the socket, or with a TLS socket over it, unless the connection is refused. */
  admit(socket: net.Socket, { isForClients }: Address, accept: (socket: net.Socket) => void): void {
    this.#admit(isForClients === true ? this.#clients : this.#peers, socket, accept);
  }

  /** Like `admit`. The admin port always takes plain text too, for probes and metrics. */
  admitToAdmin(socket: net.Socket, accept: (socket: net.Socket) => void): void {
    this.#admit(this.#admin, socket, accept);
  }

  #admit(port: Port, socket: net.Socket, accept: (socket: net.Socket) => void): void {
    const from = addressOf(socket);
    if (port.pending.size >= PENDING_MAX) {
      const [oldest] = port.pending.values();
      this.#refuse(port, (oldest as Pending).socket, `more than ${PENDING_MAX} connections wait for their handshake`);
    }
    const timer = setTimeout(() => {
      // A client of a pool may connect long before its first command.
      if (port.takesPlain && socket.bytesRead === 0) this.#pass(port, socket.off('data', begin));
      else this.#refuse(port, socket, `no handshake within ${HANDSHAKE_MS / 1000} s`);
    }, HANDSHAKE_MS);
    const begin = (first: Buffer): void => this.#begin(port, socket, first);
    port.pending.set(from, { socket, timer, accept });
    socket.on('error', () => {}).once('data', begin);
    socket.once('end', () => socket.bytesRead === 0 && port.pending.get(from)?.socket === socket && socket.destroy());
    socket.once('close', () => port.pending.get(from)?.socket === socket && take(port, from));
    socket.resume();
  }

  #begin(port: Port, socket: net.Socket, first: Buffer): void {
    socket.pause().unshift(first);
    if (isClientHello(first)) port.server.emit('connection', socket);
    else if (port.takesPlain) this.#pass(port, socket);
    else this.#refuse(port, socket, 'it does not use TLS', TLS_REQUIRED);
  }

  #port(name: Port['name'], takesPlain: boolean, needsCertificate: boolean): Port {
    // Certificates are judged after the handshake, so that the reason for a refusal can be logged and sent.
    const checks = { requestCert: needsCertificate, rejectUnauthorized: false };
    const server = tls.createServer({ ...this.#certificates.current.options, ...checks });
    const port: Port = { name, takesPlain, needsCertificate, server, pending: new Map() };
    server.on('secureConnection', (socket) => {
      const problem = needsCertificate ? certificateProblem(socket) : undefined;
      socket.disableRenegotiation();
      if (name === 'client') this.#clientBuffers?.add(socket);
      if (problem === undefined) this.#pass(port, socket);
      else
        this.#refuse(
          port,
          socket,
          problem,
          `-ERR kvd: this port requires a trusted client certificate: ${problem}\r\n`,
        );
    });
    server.on('tlsClientError', (error: Error & { readonly reason?: string }, socket) =>
      this.#refuse(port, socket, `the handshake failed: ${error.reason ?? error.message}`),
    );
    return port;
  }

  #pass(port: Port, socket: net.Socket): void {
    const pending = take(port, addressOf(socket));
    if (pending === undefined) return void socket.destroy();
    pending.accept(socket);
    socket.resume();
  }

  /** A client gets `reply` first. Its connection stays pending until it closes, so that the limits still apply. */
  #refuse(port: Port, socket: net.Socket, why: string, reply?: string): void {
    const from = addressOf(socket);
    this.refusals++;
    this.#warnings.warn(this.#runtime, `${port.name}-tls-refused`, socket.remoteAddress ?? '', {
      from: socket.remoteAddress,
      why,
    });
    if (reply !== undefined && port.name === 'client') {
      socket.on('error', () => {}).end(reply);
      socket.resume();
      return;
    }
    take(port, from);
    socket.destroy();
  }
}

/** A peer's frame begins with a checksum, which may look like a record type. Its sixth byte is part of its magic. */
function isClientHello(first: Buffer): boolean {
  return first[0] === HANDSHAKE_RECORD && (first[5] ?? CLIENT_HELLO) === CLIENT_HELLO;
}

/** Node reports a resumed session as authorized even if its first connection had no certificate. */
function certificateProblem(socket: tls.TLSSocket): string | undefined {
  if (socket.getPeerX509Certificate() === undefined) return 'it has sent no certificate';
  return socket.authorized ? undefined : `its certificate is not accepted (${String(socket.authorizationError)})`;
}

function take({ pending }: Port, from: string): Pending | undefined {
  const taken = pending.get(from);
  pending.delete(from);
  clearTimeout(taken?.timer);
  return taken;
}

/** A socket and the TLS socket over it have the same address. The local address is part of what makes it unique. */
function addressOf(socket: net.Socket): string {
  return `${addressText(socket.remoteAddress ?? '?', socket.remotePort ?? '?')} to ${socket.localAddress}`;
}
