/** Liveness and readiness endpoints, for Kubernetes, load balancers and `curl`. */
import type { Finding } from '../../base/reporting/finding.ts';
import type { Mesh } from '../../index.ts';
import type { WebOptions } from './server.ts';

/** Returns the health routes. With `?verbose`, a response also lists the findings and their advice. */
export function healthRoutes(mesh: Pick<Mesh, 'health'>): WebOptions['routes'] {
  const answer = (isWell: boolean, word: string, request: Request): Response => {
    const isVerbose = new URL(request.url).searchParams.has('verbose');
    const lines = [isWell ? word : `not ${word}`, ...(isVerbose ? mesh.health().findings.map(describe) : [])];
    return new Response(`${lines.join('\n')}\n`, { status: isWell ? 200 : 503 });
  };
  return {
    '/livez': { isOpen: true, answer: (request) => answer(mesh.health().alive, 'alive', request) },
    '/readyz': { isOpen: true, answer: (request) => answer(mesh.health().ready, 'ready', request) },
  };
}

function describe({ check, found, advice, since, unready }: Finding): string {
  const sign = unready === true ? '✗' : '!';
  const began = since === undefined ? '' : ` (since ${new Date(since).toISOString()})`;
  return `${sign} ${check}: ${found}${began}\n  → ${advice}`;
}
