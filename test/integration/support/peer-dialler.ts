/**
 * Whose connection between nodes this is: the node that dials says so first, in its hello (docs/internals/protocol.md
 * "Handshake").
 */
import { TYPE_HELLO } from '../../../packages/node/src/peers/frames/frame.ts';
import { FrameDecoder } from '../../../packages/node/src/peers/frames/frame-decoder.ts';
import { decodeHello } from '../../../packages/node/src/peers/handshake/hello.ts';

/** The name in the hello that the bytes begin with; '' when they begin with something else, undefined while it is not whole. */
export function peerDialler(first: Buffer): string | undefined {
  let name: string | undefined;
  const frame = (type: number, _flags: number, _stream: number, payload: Buffer): void => {
    name ??= type === TYPE_HELLO ? decodeHello(payload).from : '';
  };
  try {
    new FrameDecoder({ frame }).push(first);
  } catch {
    name ??= '';
  }
  return name;
}
