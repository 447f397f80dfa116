// Preloaded in place of a container network's DNS: see CONTAINER_NETWORK in processes.ts.
const dns = require('node:dns');

const { lookup } = dns;
dns.lookup = (host, ...rest) => {
  const ordinal = /^kvd-(\d+)(?:\.kvd-peers\.[\w-]+\.svc\.cluster\.local)?$/.exec(host)?.[1];
  return lookup(ordinal === undefined ? host : `${process.env.CONTAINER_SUBNET}.${1 + Number(ordinal)}`, ...rest);
};
