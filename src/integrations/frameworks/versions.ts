/**
 * The versions of the optional frameworks that the adapters need. package.json allows all, because npm would otherwise
 * refuse to install Quorate for an application that uses no adapter. `scripts/checked-frameworks.ts` adds the checks.
 */
import { QuorateError } from '../../base/errors.ts';

export const frameworks = {
  '@a2a-js/sdk': { adapter: 'a2a', lowest: '1.1.0', below: '2.0.0' },
  '@langchain/core': { adapter: 'langgraph', lowest: '1.3.4', below: '2.0.0' },
  '@langchain/langgraph-checkpoint': { adapter: 'langgraph', lowest: '1.2.0', below: '2.0.0' },
  '@openai/agents': { adapter: 'openai-agents', lowest: '0.19.0', below: '0.21.0' },
  ai: { adapter: 'ai-sdk', lowest: '7.1.1', below: '8.0.0' },
  react: { adapter: 'react', lowest: '18.2.0', below: '20.0.0' },
} as const;

export type Framework = keyof typeof frameworks;

const sortable = (version: string): string => version.replace(/\d+/g, (digits) => digits.padStart(9, '0'));
const warned = new Set<Framework>();

export const isSupported = (name: Framework, version: string): boolean =>
  sortable(frameworks[name].lowest) <= sortable(version) && sortable(version) < sortable(frameworks[name].below);

/**
 * Returns `imported`, or throws `WRONG_VERSION` if the framework lacks one of its values. Another version that has them
 * all only gets a warning, because programs may already run on it.
 */
export function checkedImports<T extends object>(name: Framework, version: string | undefined, imported: T): T {
  const { adapter, lowest, below } = frameworks[name];
  const needs = `>=${lowest} <${below}`;
  const message = (problem: string): string =>
    `quorate/${adapter} needs ${name} ${needs}. The installed ${version ?? 'version'} ${problem}. Run: npm install "${name}@${needs}"`;
  const missing = Object.entries(imported).flatMap(([key, value]) => (value === undefined ? [key] : []));
  if (missing.length > 0) {
    throw new QuorateError('WRONG_VERSION', message(`lacks ${missing.join(', ')}`), { package: name, needs });
  }
  if (version !== undefined && !isSupported(name, version) && !warned.has(name)) {
    warned.add(name);
    console.warn(message('is not tested with it, and may fail'));
  }
  return imported;
}
