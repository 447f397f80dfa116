/**
 * Joins a running cluster. The node applies to the members repeatedly, on their client ports, until an operator admits
 * it (`kvctl cluster join`, `commit`). Once it is in the ring, it starts as a member with that ring.
 *
 *   --join HOST:PORT ─► KVD.CLUSTER APPLY at every member, each second ─► the ring names this node ─► it starts
 */
import { Buffer } from 'node:buffer';
import { KeyspaceTable } from '@kvd/replication';
import { Ring } from '@kvd/ring';
import { encodeReply } from '@kvd/redis';
import { NodeError } from '../errors.ts';
import { JOIN_VERSIONS, type Speaker, speakerOf, versionMismatch } from '../peers/handshake/protocol-version.ts';
import type { Applicant } from '../cluster/applicants.ts';
import type { Address, Runtime } from '../runtime/runtime.ts';

const ASK_EVERY_MS = 1000;
const TIMEOUT_MS = 2000;
/** Errors that a retry would get again: a wrong password, or another member with that name. */
const REFUSAL = /^-(NOAUTH|WRONGPASS|NOPERM|ERR kvd: )/;
/** The answer has the keyspace table with all function libraries, in base64. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;

export interface Accepted {
  readonly clusterId: Buffer;
  readonly generation: number;
  readonly ring: Ring;
  /**
   * Undefined if nothing was ever set or flushed. Without it, the node would acknowledge writes in a generation that a
   * flush has ended, and drop them when it hears of that flush.
   */
  readonly keyspaces: KeyspaceTable | undefined;
}

export interface JoinOptions {
  readonly applicant: Applicant;
  /** The node may already be a member, with a new disk and another address. */
  readonly hasMoved: boolean;
  /** The address of any member. */
  readonly at: Address;
  /** '' if no password is set. */
  readonly password: string;
  readonly runtime: Pick<Runtime, 'network' | 'timers' | 'log' | 'waitsToJoin'>;
  readonly isStopped: () => boolean;
}

/** `host:port`, an IPv6 address in brackets. Throws NODE_BAD_CONFIG. */
export function parseClientAddress(text: string): Address {
  const [, bracketed, plain, digits] = /^(?:\[([^\]\s]+)\]|([^:\s[\]@]+)):(\d{1,5})$/.exec(text) ?? [];
  const port = Number(digits);
  if (digits === undefined || port < 1 || port > 65_535) {
    throw new NodeError(
      'NODE_BAD_CONFIG',
      `--join is '${text}': it must be host:port of a running member, with its client port`,
    );
  }
  return { host: bracketed ?? (plain as string), port };
}

/** For a node that should be a member already. Rejects where the ring of the member at that address does not have it. */
export async function ringWithMember(options: JoinOptions): Promise<Accepted> {
  const { accepted } = await ask(options, options.at, true);
  if (accepted === undefined) throw new Error(`'${options.applicant.id}' is no member`);
  return accepted;
}

/** Resolves once the cluster's ring has this node. Rejects with NODE_BAD_CONFIG when a member refuses it for good, with NODE_STOPPED when the node is stopped. */
export async function waitToJoin(options: JoinOptions): Promise<Accepted> {
  const { applicant, at, runtime, isStopped } = options;
  let members: readonly Address[] = [at];
  let logged = '';
  const logOnce = (event: string, fields: Readonly<Record<string, unknown>>): void => {
    if (logged !== event) runtime.log('warn', event, fields);
    logged = event;
  };
  while (!isStopped()) {
    let answered = 0;
    let why = '';
    let obstacle: string | undefined;
    // The first answer names the other members, and they are asked in the same round. So once this node reports that it
    // waits, an operator can use any member.
    for (let i = 0; i < members.length && !isStopped(); i++) {
      const member = members[i] as Address;
      const answer = await ask(options, member).catch((error: Error) => error);
      if (answer instanceof NodeError) throw answer;
      if (answer instanceof Error) {
        why ||= answer.message;
        continue;
      }
      const mismatch = versionMismatch(applicant.id, answer.speaker);
      // Members of version 1 do not check the version, and would admit a node that they cannot talk to.
      if (mismatch !== undefined && answer.speaker.versionMin === 1)
        throw new NodeError('NODE_BAD_CONFIG', `${applicant.id} cannot join: ${mismatch}`);
      answered++;
      obstacle = answer.obstacle;
      if (answer.accepted !== undefined) return answer.accepted;
      if (member === at)
        members = [at, ...answer.members.filter(({ host, port }) => host !== at.host || port !== at.port)];
    }
    if (isStopped()) break;
    const kvctl = `kvctl${at.host === '127.0.0.1' ? '' : ` -h ${at.host}`} -p ${at.port}`;
    const todo = obstacle ?? `${kvctl} cluster join ${applicant.id}, then ${kvctl} cluster commit`;
    if (answered > 0) {
      logOnce('waits-to-join', { id: applicant.id, cluster: `${at.host}:${at.port}`, todo });
      runtime.waitsToJoin?.();
    } else logOnce('nobody-answers', { at: `${at.host}:${at.port}`, why, todo: 'check that this is a running member' });
    await new Promise<void>((resolve) => void runtime.timers.set(ASK_EVERY_MS, resolve));
  }
  throw new NodeError('NODE_STOPPED', 'the node was stopped while it waited to join');
}

interface Answer {
  readonly speaker: Speaker;
  readonly members: readonly Address[];
  /** Why an operator could not admit the node. */
  readonly obstacle: string | undefined;
  /** Set once the node is a member. */
  readonly accepted?: Accepted;
}

/** Throws if the text is not a member's answer. */
function parseAnswer(text: string, { host, port }: Address): Answer {
  const json: unknown = JSON.parse(text);
  const speaker = speakerOf(`${host}:${port}`, json);
  const { clusterId, generation, members, obstacle, ring, keyspaces } = json as Answer &
    Readonly<Record<'clusterId' | 'ring' | 'keyspaces', string | undefined>> & { readonly generation: number };
  if (ring === undefined || clusterId === undefined) return { speaker, members, obstacle };
  const id = Buffer.from(clusterId, 'hex');
  const table = keyspaces === undefined ? undefined : KeyspaceTable.decode(Buffer.from(keyspaces, 'base64'));
  const accepted = { clusterId: id, generation, ring: Ring.decode(Buffer.from(ring, 'base64')), keyspaces: table };
  return { speaker, members, obstacle, accepted };
}

/** Sends one application. Rejects with NODE_BAD_CONFIG if the member refuses it for good. */
async function ask(options: JoinOptions, address: Address, isMember = false): Promise<Answer> {
  const { applicant, hasMoved, password, runtime } = options;
  const reply = await exchange(runtime, address, [
    ...(password === '' ? [] : [['AUTH', password]]),
    ['KVD.CLUSTER', 'APPLY', JSON.stringify({ ...applicant, hasMoved, isMember, ...JOIN_VERSIONS })],
  ]);
  if (reply.startsWith('-')) {
    const text = reply.slice(1).replace(/^ERR (kvd: )?/, '');
    // A member that is busy or still starting is asked again.
    if (!REFUSAL.test(reply)) throw new Error(text);
    throw new NodeError('NODE_BAD_CONFIG', `${address.host}:${address.port} rejected this node: ${text}`);
  }
  try {
    return parseAnswer(reply, address);
  } catch {
    throw new Error('the reply is not from a member');
  }
}

/** Sends the commands on a connection of their own. Resolves to the last reply, or to the first error reply. */
function exchange(runtime: JoinOptions['runtime'], address: Address, commands: string[][]): Promise<string> {
  return new Promise((resolve, reject) => {
    let received = Buffer.alloc(0);
    const end = (outcome: string | Error): void => {
      runtime.timers.clear(timeout);
      socket.destroy();
      if (typeof outcome === 'string') resolve(outcome);
      else reject(outcome);
    };
    const timeout = runtime.timers.set(TIMEOUT_MS, () => end(new Error('no answer')));
    const socket = runtime.network.connect(
      { ...address, isForClients: true },
      {
        data: (chunk) => {
          received = Buffer.concat([received, chunk]);
          const reply = lastReply(received, commands.length);
          if (reply !== undefined) end(reply);
          else if (received.length > ANSWER_BYTES_MAX) end(new Error('the reply is not from a member'));
        },
        closed: (error) => end(error ?? new Error('the connection was closed')),
      },
    );
    // A command is encoded like a reply that is an array of bulk strings.
    for (const args of commands) socket.write(encodeReply(args, 2));
  });
}

/** The last of `count` replies, or the first error (with its '-'); undefined if the replies are incomplete. */
function lastReply(bytes: Buffer, count: number): string | undefined {
  let at = 0;
  let text = '';
  for (let i = 0; i < count; i++) {
    const end = bytes.indexOf('\r\n', at);
    if (end < 0) return undefined;
    text = bytes.toString('utf8', at, end);
    at = end + 2;
    if (text.startsWith('-')) return text;
    if (!text.startsWith('$')) continue;
    const length = Number(text.slice(1));
    if (bytes.length < at + length + 2) return undefined;
    text = bytes.toString('utf8', at, at + length);
    at += length + 2;
  }
  return text;
}
