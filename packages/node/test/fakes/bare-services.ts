/** The services of a coordinator whose commands run no scripts and publish nothing. */
export function bareServices() {
  return { caches: [], events: { isOn: false }, inDatabase: bareServices };
}
