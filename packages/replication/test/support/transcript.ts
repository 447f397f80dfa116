/** Messages as lines that people read; golden transcripts are made of them. */
import { readFileSync, writeFileSync } from 'node:fs';
import { expect } from 'vitest';
import type { Ballot, MemberDigest, Message, NodeId, ReplicaItem } from '../../src/wire/messages.ts';
import { latin1 } from './memory-replica-store.ts';

function showAddress(bytes: Uint8Array): string {
  return bytes.length === 0 ? '-' : `${bytes[0]! * 256 + bytes[1]!}/${latin1(bytes.subarray(2))}`;
}

function showItems(items: readonly ReplicaItem[]): string {
  return `[${items.map(({ address, record }) => `${showAddress(address)}=${latin1(record)}`).join(' ')}]`;
}

export function showMember(member: MemberDigest): string {
  const by = member.suspectedBy.length > 0 ? ` by ${member.suspectedBy.join('+')}` : '';
  return `${member.id}(${member.incarnation}.${member.heartbeat} ${member.state}${by})`;
}

function showBallot(ballot: Ballot | undefined): string {
  return ballot === undefined ? '-' : `${ballot.round}.${ballot.by}`;
}

function showRing({ value }: { readonly value: Uint8Array | undefined }): string {
  return value === undefined ? '' : ` '${latin1(value)}'`;
}

function showMessage(message: Message): string {
  switch (message.kind) {
    case 'gossip':
    case 'gossip-reply':
      return `${message.kind} ${message.members.map(showMember).join(' ')}`;
    case 'replicate':
      return `replicate (${message.purpose}, ${message.durability}) ${showItems(message.items)}`;
    case 'replicate-reply':
      return `replicate-reply ${message.status}${message.reason && ` (${message.reason})`}`;
    case 'exchange-leaves':
      return (
        `exchange-leaves ${message.width === 1 ? '' : `summed by ${message.width} `}` +
        `slots ${message.fromSlot}-${message.toSlot}, not zero: ` +
        `[${message.leaves.map(({ slot }) => slot).join(' ')}]`
      );
    case 'exchange-leaves-reply':
      return `exchange-leaves-reply ${message.status}, differing: [${message.differing.join(' ')}]`;
    case 'exchange-keys':
      return (
        `exchange-keys slot ${message.slot}, after ${showAddress(message.after)} until ${showAddress(message.until)}: ` +
        `${message.keys.length} keys`
      );
    case 'exchange-keys-reply':
      return (
        `exchange-keys-reply ${message.status}, wanted [${message.wanted.map(showAddress).join(' ')}], ` +
        `holds ${showItems(message.items)}, covered ${showAddress(message.covered)}`
      );
    case 'ring-vote':
      return `${message.value === undefined ? 'prepare' : 'accept'} ${showBallot(message.ballot)}${showRing(message)}`;
    case 'ring-vote-reply': {
      const { status, promised, accepted } = message;
      const known = accepted && `, has accepted${showRing(accepted)} in ${showBallot(accepted.ballot)}`;
      return `${status}, promised ${showBallot(promised)}${known ?? ''}`;
    }
    default:
      return message.kind;
  }
}

export class Transcript {
  readonly lines: string[] = [];

  note(text: string): void {
    this.lines.push('', `# ${text}`);
  }

  message(now: number, from: NodeId, to: NodeId, message: Message): void {
    this.lines.push(`${String(now).padStart(6)}  ${from} -> ${to}  ${showMessage(message)}`);
  }

  line(now: number, text: string): void {
    this.lines.push(`${String(now).padStart(6)}  ${text}`);
  }

  /** Compares with the golden file beside the test; `UPDATE_GOLDEN=1` writes it. */
  expectGolden(file: URL): void {
    const text = `${this.lines.join('\n').trim()}\n`;
    if (process.env['UPDATE_GOLDEN'] === '1') writeFileSync(file, text);
    expect(text).toBe(readFileSync(file, 'utf8'));
  }
}
