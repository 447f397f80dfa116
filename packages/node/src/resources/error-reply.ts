/**
 * An error reply as a value. Commands decide by its fields, and its text is made when the reply is written.
 *
 * Between nodes it travels in the form that the client gets: `CODE message[; nothing was done][; try again…]`. Only
 * this file writes and parses that form, so the wording of a message never steers a command.
 */
import { errorOf, type RespValue, TooMuch } from '@kvd/redis';

/** On the wire: docs/internals/protocol.md "Errors". */
const NO_EFFECT = '; nothing was done';
const FORM = /^(\S*) ?(.*?)(; nothing was done)?(; try again.*)?$/s;

interface Parts {
  /** The first word, such as `ERR` or `TRYAGAIN`. Client libraries act on it. */
  readonly code: string;
  readonly message: string;
  /** True if the error promises that its request has changed nothing. */
  readonly hasNoEffect: boolean;
  /** Empty, or says when to try again. It begins with a semicolon. */
  readonly advice: string;
}

export class ErrorReply {
  readonly kind = 'error';
  readonly parts: Parts;

  constructor(parts: Parts) {
    this.parts = parts;
  }

  static parse(text: string): ErrorReply {
    const [, code = '', message = '', noEffect, advice = ''] = FORM.exec(text) ?? [];
    return new ErrorReply({ code, message, hasNoEffect: noEffect !== undefined, advice });
  }

  get text(): string {
    const { code, message, hasNoEffect, advice } = this.parts;
    return `${code} ${message}${hasNoEffect ? NO_EFFECT : ''}${advice}`.trimEnd();
  }

  /** The error of a later step, with what the whole command has done in place of what that step has. */
  after(outcome: string, code: string = this.parts.code): ErrorReply {
    return new ErrorReply({ ...this.parts, code, hasNoEffect: false, advice: `${this.parts.advice}; ${outcome}` });
  }
}

/** Undefined if the reply is no error. */
export function errorIn(reply: RespValue | undefined): ErrorReply | undefined {
  if (reply instanceof ErrorReply) return reply;
  const text = reply === undefined ? undefined : errorOf(reply);
  return text === undefined ? undefined : ErrorReply.parse(text);
}

/** Refuses a request that exceeds a limit of what can be done atomically. `limit` names it, and the way out. */
export function overLimit(limit: string): ErrorReply {
  return new ErrorReply({ code: 'ERR', message: `kvd: ${limit}`, hasNoEffect: true, advice: '' });
}

/** The same as an exception, which undoes the running transaction. */
export function tooMuch(limit: string): TooMuch {
  return new TooMuch(overLimit(limit).text);
}

/** Whether a whole request was refused by such a limit, so that it may succeed in steps. */
export function isOverLimit(reply: RespValue): boolean {
  return reply instanceof ErrorReply && reply.parts.code === 'ERR' && reply.parts.hasNoEffect;
}

/** Like `isOverLimit`, but also true for a request with an id whose reply is too large to be stored. */
export function isTooLarge(reply: RespValue): boolean {
  return isOverLimit(reply) || (reply instanceof ErrorReply && reply.parts.code === 'NOID');
}
