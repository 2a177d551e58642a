// Stands in for the network between the pages and the agents: a TCP proxy that can be cut.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export interface Cable {
  /** The address that pages dial, and the port to which it leads. */
  readonly from: string;
  readonly to: number;
  isCut: boolean;
}

export async function layCable(): Promise<Cable> {
  const sockets = new Set<Socket>();
  let isCut = false;

  function forward(from: Socket, to: Socket): void {
    sockets.add(from);
    from.on('error', () => to.destroy()).on('close', () => sockets.delete(from) && to.destroy());
    from.setNoDelay().pipe(to);
  }

  const to = await freePort();
  const proxy = createServer((page) => {
    if (isCut) return void page.destroy();
    const agent = connect(to, '127.0.0.1');
    forward(page, agent);
    forward(agent, page);
  });

  return {
    from: `ws://127.0.0.1:${await listen(proxy)}`,
    to,
    get isCut() {
      return isCut;
    },
    set isCut(value) {
      isCut = value;
      if (isCut) for (const socket of sockets) socket.destroy();
    },
  };
}

export async function listen(server: Server, port = 0): Promise<number> {
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

async function freePort(): Promise<number> {
  await using server = createServer();
  return await listen(server);
}
