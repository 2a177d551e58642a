/** `/livez` and `/readyz`. */
import { type Finding, type NodeHealth, unready } from '../../base/reporting/finding.ts';
import type { WebOptions } from './server.ts';

/** With `?verbose`, a response also names the checks that have findings. Their text quotes users' data, so only a trusted request gets it. */
export function healthRoutes(health: () => NodeHealth, isTrusted = (_: Request) => false): WebOptions['routes'] {
  const answer = (word: 'alive' | 'ready', request: Request): Response => {
    const { [word]: isWell, findings } = health();
    const isVerbose = new URL(request.url).searchParams.has('verbose');
    const lines = [
      isWell ? word : `not ${word}`,
      ...new Set(isVerbose ? findings.map(isTrusted(request) ? describe : nameOf) : []),
    ];
    return new Response(`${lines.join('\n')}\n`, { status: isWell ? 200 : 503 });
  };
  return {
    '/livez': { answer: (request) => answer('alive', request) },
    '/readyz': { answer: (request) => answer('ready', request) },
  };
}

export const stopping = unready('stopping', 'the process is stopping', 'Send new work to another node.');

/** Returns the health of a process that is not ready for a reason of its own, if it has one. */
export function withReason(health: NodeHealth, reason: Finding | undefined): NodeHealth {
  return reason === undefined ? health : { ...health, ready: false, findings: [reason, ...health.findings] };
}

const nameOf = ({ check, unready }: Finding): string => `${unready === true ? '✗' : '!'} ${check}`;

function describe(finding: Finding): string {
  const { found, advice, since } = finding;
  const began = since === undefined ? '' : ` (since ${new Date(since).toISOString()})`;
  return `${nameOf(finding)}: ${found}${began}\n  → ${advice}`;
}
