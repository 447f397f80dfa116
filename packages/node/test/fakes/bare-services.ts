/** The services of a coordinator whose commands run no scripts and publish nothing. */
export function bareServices() {
  return { events: { isOn: false }, inDatabase: bareServices };
}
