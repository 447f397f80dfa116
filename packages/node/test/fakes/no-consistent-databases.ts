/** For nodes that are put together by hand. */
export const NO_CONSISTENT_DATABASES = {
  numbers: [],
  groups: [],
  statuses: [],
  blockedClients: 0,
  mayHoldData: false,
  host: () => undefined,
  group: () => undefined,
};
