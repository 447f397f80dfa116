/** A client of the nodes in benchmarks/requests/work/cluster.ts. */

function lineOf(command) {
  if (!Array.isArray(command)) return command;
  return [`*${command.length}`, ...command.map((word) => `$${String(word).length}\r\n${word}`)].join('\r\n');
}

/** Returns a function that sends a pipeline through that node, and gives the replies as text. A command is a line or a list. */
export function connectIn(world, node) {
  let text = '';
  const data = (chunk) => void (text += chunk.toString('latin1'));
  const socket = world.network.connect({ host: '127.0.0.1', port: 7379 + node }, { data, closed() {} });
  return async (...lines) => {
    text = '';
    socket.write(Buffer.from(`${lines.map(lineOf).join('\r\n')}\r\nECHO end\r\n`));
    await world.run(() => text.endsWith('end\r\n'));
    return text
      .replaceAll(/\$\d+\r\n/g, '')
      .split('\r\n')
      .slice(0, -2)
      .join(' ');
  };
}
