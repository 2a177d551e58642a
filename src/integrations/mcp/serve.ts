/** Starts the server for all coding agents on this machine, for `quorate mcp --http` and `quorate up --mcp`. */
import { randomBytes } from 'node:crypto';
import { chooseNode } from '../../control/shell/running-node.ts';
import { CodingSession } from '../sessions/session.ts';
import { type HttpOptions, serveHttp } from './http.ts';

const secretVariable = 'QUORATE_MCP_SECRET';
/** Agents may edit for a long time without sending a request. The value is an estimate. */
const idleMs = 30 * 60_000;

export interface ToolServer {
  readonly address: string;
  /** The authorization header. Contains the secret, unless the user supplied it. */
  readonly header: string;
  stop(): Promise<void>;
}

export interface Asked {
  /** Selects the node that sessions use. It is resolved again for each connection. */
  readonly node: string | undefined;
  /** The task queue that the sessions share. */
  readonly queue?: string | undefined;
}

export const sessionOf = ({ node, queue }: Asked, agent: string, owner: string = crypto.randomUUID()): CodingSession =>
  new CodingSession({ agent, owner, queue }, async () => (await chooseNode(node)).client);

/** Additional settings for a node that serves coding agents in its own process. */
export interface Own {
  readonly control: HttpOptions['control'];
  /** The file that persists the sessions' claims across restarts. */
  readonly file: string | undefined;
}

export async function serveTools(port: number, asked: Asked, own?: Own): Promise<ToolServer> {
  const given = process.env[secretVariable];
  const secret = given ?? randomBytes(24).toString('base64url');
  const open = (agent: string, id?: string): CodingSession => sessionOf(asked, agent, id);
  const grants = { connect: async () => (await chooseNode(asked.node)).client, queue: asked.queue };
  const server = await serveHttp({ port, secret, idleMs, open, grants, ...own });
  return {
    address: `http://127.0.0.1:${server.port}/mcp/<agent>`,
    header: `Authorization: Bearer ${given === undefined ? secret : `$${secretVariable}`}`,
    stop: () => server.stop(),
  };
}
