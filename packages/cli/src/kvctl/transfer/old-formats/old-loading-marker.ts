import { LOADING_PREFIX } from '@kvd/node/internal';

/** The markers of release 0.2.0 have this prefix without the hash tag. */
export const MARKER_PREFIX = 'kvd:loading:';

export function oldMarkerOf(marker: string): string {
  return MARKER_PREFIX + marker.slice(LOADING_PREFIX.length);
}
