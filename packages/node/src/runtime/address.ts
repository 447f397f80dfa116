/** Network addresses as text, and which of them lead back to this machine. */

/** `host:port` as people and Redis write it: an IPv6 address in brackets, so that it can be read back. */
export function addressText(host: string, port: number | string): string {
  return host.includes(':') && !host.startsWith('[') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** The host in such a text, without brackets. */
export function hostOf(address: string): string {
  const colon = address.lastIndexOf(':');
  return (colon === -1 ? address : address.slice(0, colon)).replace(/^\[(.*)\]$/, '$1');
}

/** 127.0.0.0/8 and ::1, IPv4 addresses in their IPv6 spelling too, and the name that stands for them. */
export function isLoopback(host: string): boolean {
  const plain = host
    .toLowerCase()
    .replace(/^\[(.*)\]$/, '$1')
    .replace(/^::ffff:(?=\d+\.)/, '');
  if (plain === 'localhost' || plain === '::1') return true;
  return /^127(?:\.\d{1,3}){3}$/.test(plain);
}

/** Whether a remote address, `host:port` as the network reports it, is a loopback address. */
export function isLoopbackPeer(remoteAddress: string): boolean {
  return isLoopback(hostOf(remoteAddress));
}
