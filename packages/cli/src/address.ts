/** Network addresses as people type and read them. An IPv6 address has brackets when a port follows it. */

/** `[::1]` → `::1`. */
export function withoutBrackets(host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1');
}

export function formatAddress(host: string, port: number): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}

/** Splits `host`, `host:port`, `::1`, `[::1]` or `[::1]:port`. The port is not checked. */
export function splitAddress(text: string): { readonly host: string; readonly port: string | undefined } {
  const [, host = text, port] = /^(\[.*\]|[^:]+):([^:]*)$/.exec(text) ?? [];
  return { host: withoutBrackets(host), port };
}

/** Hides the user and the password of a URL, so that a message can show it. */
export function withoutCredentials(text: string): string {
  return text.replace(/:\/\/.*@/s, '://…@');
}
