/** Requests to the node. The token is not a cookie, because browsers send cookies to every port of a host. */
import { useEffect, useState } from 'preact/hooks';
import type { Api } from '../src/console/server.ts';

export type Reply<Name extends keyof Api> = Awaited<ReturnType<Api[Name]>>;

export interface Query<Data> {
  readonly data?: Data | undefined;
  readonly error?: ApiError;
  reload(): void;
}

/** The window gets this event when the user has logged in or out, or has to log in. Its detail is the reason. */
export const LOGIN_CHANGED = 'login-changed';
const TOKEN = 'kvd-token';
const TIMEOUT_MS = 20_000;
const PULSE_TIMEOUT_MS = 2000;

let lastInputMs = Date.now();
for (const event of ['keydown', 'pointerdown', 'wheel'])
  addEventListener(event, () => (lastInputMs = Date.now()), { capture: true, passive: true });

export class ApiError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export function setToken(token: string | undefined, reason?: Error): void {
  if (token === undefined) sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, token);
  dispatchEvent(new CustomEvent(LOGIN_CHANGED, { detail: reason }));
}

export async function call<Name extends keyof Api>(name: Name, input: object = {}): Promise<Reply<Name>> {
  const token = sessionStorage.getItem(TOKEN);
  const response = await fetch(`console/api/${name}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...(token !== null && { authorization: `Bearer ${token}` }) },
    body: JSON.stringify({ ...input, idleMs: Math.max(0, Date.now() - lastInputMs) }),
    signal: AbortSignal.timeout(name === 'pulse' ? PULSE_TIMEOUT_MS : TIMEOUT_MS),
  }).catch(() => {
    throw new ApiError(0, 'This node does not answer. Check that it runs, or open the console of another node.');
  });
  if (response.ok) return response.json();
  const error = new ApiError(response.status, await response.text());
  const wasLoggedIn = name !== 'login' && (name !== 'session' || token !== null);
  if (response.status === 401 && wasLoggedIn && token === sessionStorage.getItem(TOKEN)) setToken(undefined, error);
  throw error;
}

/** Loads whenever the input changes, and every `everyMs` while the tab is visible and the user has the right. */
export function useQuery<Name extends keyof Api>(name: Name, input: object = {}, everyMs?: number): Query<Reply<Name>> {
  const id = JSON.stringify([name, input]);
  const [state, setState] = useState<{ id?: string; data?: Reply<Name>; error?: ApiError }>({});
  const [attempt, setAttempt] = useState(0);
  useEffect(() => {
    let isCurrent = true;
    let timer: number | undefined;
    const later = (): void => {
      if (everyMs !== undefined) timer = window.setTimeout(() => (document.hidden ? later() : load()), everyMs);
    };
    const load = async (): Promise<void> => {
      const outcome = await call(name, input).then(
        (data) => ({ data }),
        (error: ApiError) => ({ error }),
      );
      if (!isCurrent) return;
      setState({ id, ...outcome });
      if (!('error' in outcome) || outcome.error.status !== 403) later();
    };
    void load();
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [id, attempt]);
  return { ...(state.id === id && state), reload: () => setAttempt((count) => count + 1) };
}

/** A request that the user starts. A second one is ignored while the first runs. */
export function useAction<Name extends keyof Api>(name: Name, done?: (reply: Reply<Name>) => void) {
  const [state, setState] = useState<{ isBusy?: boolean; data?: Reply<Name>; error?: ApiError }>({});
  const run = async (input: object): Promise<void> => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    try {
      const data = await call(name, input);
      setState({ data });
      done?.(data);
    } catch (error) {
      setState({ error: error as ApiError });
    }
  };
  return { ...state, run };
}
