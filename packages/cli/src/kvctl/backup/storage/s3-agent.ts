/** The connections to S3 and to the services that issue credentials: direct, or through the proxy that the environment names. */
import { type ClientRequest, Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import { isLoopback } from '@kvd/node/internal';
import { Agent, type AgentConnectOpts } from 'agent-base';
import { HttpProxyAgent } from 'http-proxy-agent';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { getProxyForUrl } from 'proxy-from-env';
import { formatAddress } from '../../../address.ts';

const SOCKETS_MAX = 50;

export class S3Agent extends Agent {
  readonly #options: { readonly keepAlive: true; readonly secureContext?: SecureContext };
  readonly #agents = new Map<string, HttpAgent>();

  /** `authorities` are trusted besides those of Node.js. */
  constructor(authorities: Buffer | undefined) {
    const secureContext = authorities && createSecureContext({ ca: [...getCACertificates(), authorities] });
    const options = { keepAlive: true, ...(secureContext && { secureContext }) } as const;
    super(options);
    this.#options = options;
  }

  /** A proxy could not reach a server on this machine's loopback address. */
  connect(_: ClientRequest, { secureEndpoint, host = '', port }: AgentConnectOpts): HttpAgent {
    const origin = `${secureEndpoint ? 'https' : 'http'}://${formatAddress(host, port)}`;
    const agent =
      this.#agents.get(origin) ?? this.#create(secureEndpoint, isLoopback(host) ? '' : getProxyForUrl(origin));
    this.#agents.set(origin, agent);
    return agent;
  }

  override destroy(): void {
    for (const agent of this.#agents.values()) agent.destroy();
    super.destroy();
  }

  #create(isSecure: boolean, proxy: string): HttpAgent {
    const options = { ...this.#options, maxSockets: SOCKETS_MAX };
    if (proxy === '') return isSecure ? new HttpsAgent(options) : new HttpAgent(options);
    // The library gives a bare `host:port` the scheme of the request. For curl and the AWS CLI it means plain HTTP.
    const isBare = !Object.values(process.env).includes(proxy);
    const url = isBare ? proxy.replace(/^https:/, 'http:') : proxy;
    // The message does not repeat the URL, which may hold a password.
    if (!/^https?:/i.test(url) || !URL.canParse(url))
      throw new TypeError('the proxy is not an http:// or https:// URL');
    if (isSecure) return new HttpsProxyAgent(url, options);
    // This agent rewrites a request for the proxy only when it connects, so it must not reuse connections.
    return new HttpProxyAgent(url, { ...this.#options, keepAlive: false });
  }
}
