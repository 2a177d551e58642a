/** One request with a token, over each transport of the operations. Of a stream, only the first item is read. */
import { httpHandler } from '../../src/http.ts';
import type { Mesh } from '../../src/index.ts';
import { type Json, token as ownToken } from '../integrations/http/api.ts';

export interface Answer {
  readonly status: number;
  readonly body?: Json;
}
export type Transport = (mesh: Mesh) => Promise<{
  as(token: string): (route: string, input: object, key?: string) => Promise<Answer>;
  stop(): unknown;
}>;

const http: Transport = async (mesh) => {
  const answer = httpHandler(mesh, { token: ownToken, admin: true, requestsPerSecond: 1e6 });
  return {
    as: (token) => async (route, input, key) => {
      const headers = { authorization: `Bearer ${token}`, ...(key && { 'idempotency-key': key }) };
      const response = await answer(
        new Request(`http://api/v1/${route}`, { method: 'POST', headers, body: JSON.stringify(input) }),
      );
      for await (const part of response.body ?? [])
        return { status: response.status, body: JSON.parse(`${Buffer.from(part)}`) };
      return { status: response.status };
    },
    stop() {},
  };
};

export const transports = { HTTP: http };
