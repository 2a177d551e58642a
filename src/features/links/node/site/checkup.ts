/** Gathers how all devices of a site are, on the one that has the link. It writes nothing. */
import * as v from 'valibot';
import type { NodeId } from '../../../../base/identity/node-id.ts';
import { hubName } from '../../../../base/links/links.ts';
import type { MirrorAge } from '../../../../base/links/mirror-age.ts';
import { duration } from '../../../../base/reporting/figures.ts';
import { type Finding, fail, warn } from '../../../../base/reporting/finding.ts';
import { within } from '../../../../base/runtime/waiting.ts';
import { checkName, maxSiteFindings } from '../../wire/condition.ts';
import { type Diagnosis, maxFindingText } from '../requests.ts';
import type { SideParts } from '../side.ts';
import type { Observation } from './condition.ts';

/** A mirror that has only lost its link for a moment counts as up to 90 s old. */
const behindMs = 120_000;
const diskMs = 10_000;

/** A site is one home, so the hub need not know which of its groups a check is about. */
function nameAtHub(check: string): string {
  const name = check.startsWith('part ') ? 'part' : check.replace(/^(zone|home) /, '');
  return v.is(checkName, name) ? name : 'other';
}

const cut = (text = ''): string =>
  text.length <= maxFindingText ? text : `${text.slice(0, maxFindingText - 1).toWellFormed()}…`;

export class Checkup {
  readonly #parts: SideParts;
  /** One at a time, because on a disk that hangs each would block a thread. */
  #checking: Promise<readonly Finding[]> | undefined;

  constructor(parts: SideParts) {
    this.#parts = parts;
  }

  async observe(): Promise<Observation> {
    const { homes, vitals } = this.#parts;
    vitals.lookAtStorage();
    const findings = await this.diagnose();
    const devices = vitals.members().filter(({ state }) => state !== 'left' && state !== 'removed');
    return {
      releases: devices.flatMap(({ release }) => release ?? []),
      findings,
      storage: homes.own?.coordination.status().storage,
      mirror: this.#mirrorAge(),
    };
  }

  /** Resolves with the worst finding of each check, worst first. */
  async diagnose(): Promise<Diagnosis> {
    const all = [...(await this.#ofDevices()), ...this.#ofMirror()];
    const worstFirst = all.toSorted((a, b) => Number(b.level === 'fail') - Number(a.level === 'fail'));
    const byCheck = Map.groupBy(worstFirst, ({ check }) => nameAtHub(check));
    return [...byCheck].slice(0, maxSiteFindings).map(([check, [worst]]) => {
      const { level, found, advice } = worst as Finding;
      return { check, level: level === 'fail' ? level : 'warn', found: cut(found), advice: cut(advice) };
    });
  }

  async #ofDevices(): Promise<readonly Finding[]> {
    const { entries, homes, vitals } = this.#parts;
    const [own, { nodes, silent }] = await Promise.all([this.#ofThisDevice(), vitals.survey.findings()]);
    if (nodes.length + silent.length === 0) return own;
    const nameOf = (node: string): string => entries.nameOf(node as NodeId);
    const validators: readonly string[] = homes.own?.coordination.status().validators ?? [];
    // Only validators know the reasons for trouble with runs and messages, so their findings come first.
    const found = [{ node: entries.self, findings: own }, ...nodes]
      .sort((a, b) => Number(validators.includes(b.node)) - Number(validators.includes(a.node)))
      .flatMap(({ node, findings }) => findings.map((one) => ({ ...one, found: `on ${nameOf(node)}: ${one.found}` })));
    if (silent.length === 0) return found;
    const names = silent.map(({ node, why }) => `${nameOf(node)} (${why})`).join(', ');
    return [...found, warn('devices', `no answer from ${names}`, 'Their problems are unknown. Start or upgrade them.')];
  }

  async #ofThisDevice(): Promise<readonly Finding[]> {
    const { clock, vitals } = this.#parts;
    this.#checking ??= vitals.checkHealth().finally(() => {
      this.#checking = undefined;
    });
    const findings = await within(clock, diskMs, this.#checking);
    return findings ?? [fail('disk', 'the disk of the data directory is not responding', 'Check the disk.')];
  }

  #ofMirror(): Finding[] {
    const { ageMs = 0 } = this.#mirrorAge() ?? {};
    if (ageMs < behindMs) return [];
    const found = Number.isFinite(ageMs)
      ? `the mirror is ${duration(ageMs)} behind`
      : 'the mirror has no whole copy yet';
    return [warn('mirror', found, 'It catches up by itself. If the line is too thin for that, grant fewer maps.')];
  }

  #mirrorAge(): MirrorAge | undefined {
    const { links, vitals } = this.#parts;
    const { maps = [], variables = [] } = links.grantAt(hubName) ?? {};
    return maps.length + variables.length === 0 ? undefined : vitals.mirrorAge();
  }
}
