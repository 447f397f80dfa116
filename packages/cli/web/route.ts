/** The view is in the URL's fragment, so links and the back button work, and key names reach no proxy's log. */
import { useEffect, useState } from 'preact/hooks';

export interface KeyAddress {
  readonly database: string;
  readonly key: string;
}

export function useRoute(): { readonly page: string; readonly parameters: URLSearchParams } {
  const [, setHash] = useState(location.hash);
  useEffect(() => {
    const changed = () => setHash(location.hash);
    changed();
    addEventListener('hashchange', changed);
    return () => removeEventListener('hashchange', changed);
  }, []);
  const [page, query] = location.hash.slice(1).split('?');
  return { page: page || 'cluster', parameters: new URLSearchParams(query) };
}

export function keysLink(parameters: Record<string, string>): string {
  return `#keys?${new URLSearchParams(parameters)}`;
}
