/** Notices that the console's own node has stopped answering, and offers the consoles of the other members. */
import { createContext } from 'preact';
import { useRef } from 'preact/hooks';
import { type Reply, useQuery } from './api.ts';

const PULSE_MS = 1000;
const CONSOLES_MS = 30_000;
const LINKS_MAX = 12;

/** True while what the page shows may be out of date. */
export const IsSilent = createContext(false);

export function useIsSilent(): boolean {
  // Any failure counts, because a proxy answers for a dead node with an error of its own.
  return useQuery('pulse', {}, PULSE_MS).error !== undefined;
}

/** It is always mounted, because the addresses must be loaded while the node still answers. */
export function SilenceNotice({ node, isSilent }: { node: string; isSilent: boolean }) {
  const others = useRef<Reply<'consoles'>>([]);
  others.current = useQuery('consoles', {}, CONSOLES_MS).data ?? others.current;
  if (!isSilent) return null;
  return (
    <div class="notice bad silence" role="alert">
      <strong>{node} has stopped answering.</strong> It serves this console, so this page is out of date.
      <p class="fields">
        Open the console of another node{others.current.length === 0 ? '.' : ':'}
        {others.current.slice(0, LINKS_MAX).map(({ id, url, tunnel }) =>
          url === undefined ? (
            <span>
              {id} (through a tunnel to {tunnel})
            </span>
          ) : (
            <a href={url + location.hash}>{id}</a>
          ),
        )}
      </p>
    </div>
  );
}
