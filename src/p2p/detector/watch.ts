/** The detector's state for one watched node, and the timeouts computed from it. */

import type { NodeId } from '../../base/identity/node-id.ts';
import {
  flapMemoryMs,
  lagMemoryMs,
  maxExcusedLagMs,
  maxRedialMs,
  maxRefutations,
  maxTimeoutMs,
  minTimeoutMs,
  quietMs,
  redialsPerLoss,
  retryMs,
  silenceMs,
  stallMs,
} from './timings.ts';

const askIntervalMs = 1_000;

/** A node to watch, as the driver names it. */
export interface Subject {
  readonly id: NodeId;
  /** Other observers of it, which can be asked to probe it. */
  readonly helpers: readonly NodeId[];
  /** Probes go out when the clock, modulo `periodMs`, is `phaseMs`: observers of one subject take turns. */
  readonly periodMs: number;
  readonly phaseMs: number;
}

export type WatchStatus = 'ok' | 'suspect' | 'accused';

export interface Watch {
  subject: Subject;
  /** The driver listed the node as a subject. Other nodes are watched only for their current or failed connection. */
  named: boolean;
  status: WatchStatus;
  /** An accusation was made and not retracted. The status may have changed since. */
  isAccused: boolean;
  linked: boolean;
  /** A dial is in flight. Its outcome will arrive as an input. */
  dialling: boolean;
  dialledAt: number;
  heardAt: number;
  /** Data has arrived on the current connection. */
  proven: boolean;
  /** The last value of `Network.progress` during this silence. */
  progress: number | undefined;
  /** The node was linked, and has not refuted while unlinked since. Only then is a refused dial evidence. */
  everLinked: boolean;
  /** When the next probe or dial is due. While a probe is unanswered that is when it counts as missed. */
  nextAt: number;
  awaiting: boolean;
  /** When the first of the unanswered probes or dials was sent. */
  silentSince: number | undefined;
  /** Like `silentSince`, but for the current connection only, which may be dead although other nodes reach the peer. */
  mutedSince: number | undefined;
  misses: number;
  refusals: number;
  /** Handshakes that the peer began during this silence, but did not finish in time. */
  stalls: number;
  helpersDialled: boolean;
  helpersFailed: number;
  /** Rounds of indirect probes so far, and the time of the last. */
  rounds: number;
  askedAt: number;
  affirmers: Set<NodeId>;
  affirmedAt: number;
  /** Smoothed round-trip time and its variation (RFC 6298), ms. */
  rttMs: number | undefined;
  rttVarMs: number;
  lagMs: number;
  lagAt: number;
  refutations: number;
  flaps: number;
  flapAt: number;
}

/** Returns the subject for a peer that is watched only because it is connected. */
export function linkSubject(id: NodeId): Subject {
  return { id, helpers: [], periodMs: quietMs, phaseMs: 0 };
}

export function newWatch(subject: Subject, linked: boolean, now: number): Watch {
  return {
    subject,
    named: true,
    status: 'ok',
    isAccused: false,
    linked,
    dialling: false,
    dialledAt: Number.NEGATIVE_INFINITY,
    heardAt: now,
    proven: false,
    everLinked: linked,
    nextAt: linked ? nextProbeAt(subject, now) : now,
    ...noSilence(),
    mutedSince: undefined,
    rttMs: undefined,
    rttVarMs: 0,
    lagMs: 0,
    lagAt: Number.NEGATIVE_INFINITY,
    refutations: 0,
    flaps: 0,
    flapAt: Number.NEGATIVE_INFINITY,
  };
}

/** Returns this observer's next turn to probe, not sooner than a quarter period from now. */
export function nextProbeAt(subject: Subject, now: number): number {
  const { periodMs, phaseMs } = subject;
  const from = now + periodMs / 4;
  return from + ((((phaseMs - from) % periodMs) + periodMs) % periodMs);
}

/** Returns the silence fields of a subject that is not silent. */
function noSilence() {
  return {
    awaiting: false,
    silentSince: undefined,
    progress: undefined,
    misses: 0,
    refusals: 0,
    stalls: 0,
    helpersDialled: false,
    helpersFailed: 0,
    rounds: 0,
    askedAt: Number.NEGATIVE_INFINITY,
    affirmers: new Set<NodeId>(),
    affirmedAt: Number.NEGATIVE_INFINITY,
  };
}

/** Resets the silence, because the subject has responded or the measurement is not valid. */
export function clearSilence(watch: Watch): void {
  Object.assign(watch, noSilence());
}

export function observeRtt(watch: Watch, sampleMs: number): void {
  if (watch.rttMs === undefined) {
    watch.rttMs = sampleMs;
    watch.rttVarMs = sampleMs / 2;
    return;
  }
  watch.rttVarMs = 0.75 * watch.rttVarMs + 0.25 * Math.abs(watch.rttMs - sampleMs);
  watch.rttMs = 0.875 * watch.rttMs + 0.125 * sampleMs;
}

/** Returns the lag that the subject reported lately, beyond what every node is allowed. */
function excusedLagMs(watch: Watch, now: number): number {
  if (now - watch.lagAt > lagMemoryMs) return 0;
  return Math.min(maxExcusedLagMs, Math.max(0, watch.lagMs - stallMs));
}

/** Returns the normal timeout for an ack, estimated from earlier round trips (RFC 6298). */
export function usualTimeoutMs(watch: Watch): number {
  const adaptive = watch.rttMs === undefined ? minTimeoutMs : watch.rttMs + 4 * watch.rttVarMs;
  return Math.max(minTimeoutMs, adaptive);
}

/** Returns how long one probe may stay unanswered. */
export function probeTimeoutMs(watch: Watch, health: number, now: number): number {
  const extendedMs = usualTimeoutMs(watch) * (1 + health) + excusedLagMs(watch, now);
  return Math.min(maxTimeoutMs, extendedMs);
}

/** Returns when to redial a disconnected peer. The interval is a fraction of the time for which it has been lost. */
export function redialAt(watch: Watch, now: number): number {
  const lostMs = now - (watch.silentSince ?? now);
  const wait = Math.min(maxRedialMs, Math.max(retryMs, lostMs / redialsPerLoss));
  // Count from the start of the last dial, because an unanswered dial has already used part of the interval.
  return Math.max(now, watch.dialledAt + wait);
}

/** Returns the timeout `usualMs`, extended for a new connection, poor local health and the peer's reported lag. */
export function extendedTimeoutMs(usualMs: number, watch: Watch, health: number, now: number): number {
  // A peer that has sent nothing yet may still be setting up its link, which takes longer than any later reply.
  const unproven = watch.linked && !watch.proven ? 2 : 1;
  return usualMs * unproven * (1 + health) + excusedLagMs(watch, now);
}

/** Returns how long the silence may last before an accusation: longer for a peer that was accused wrongly. */
export function silenceLimitMs(watch: Watch, health: number, now: number): number {
  const usualMs = silenceMs * 2 ** Math.min(watch.refutations, maxRefutations);
  return extendedTimeoutMs(usualMs, watch, health, now);
}

/** Counts a recovery from an accusation. The count restarts after `flapMemoryMs` without one. */
export function countFlap(watch: Watch, now: number): void {
  watch.flaps = now - watch.flapAt > flapMemoryMs ? 1 : watch.flaps + 1;
  watch.flapAt = now;
}

/** Returns when the next round of indirect probes is due: about every second, from the first miss to the accusation. */
export function askAt(watch: Watch): number {
  if (watch.silentSince === undefined || watch.status === 'accused' || watch.misses === 0)
    return Number.POSITIVE_INFINITY;
  return watch.askedAt + askIntervalMs;
}

/** Describes the evidence behind an accusation for silence. */
export function describeSilence(watch: Watch, now: number): string {
  const seconds = ((now - (watch.silentSince ?? now)) / 1_000).toFixed(1);
  const attempts = watch.linked ? `${watch.misses} probes unanswered` : `${watch.misses} dials failed, no connection`;
  const helpers = watch.helpersFailed > 0 ? `; ${watch.helpersFailed} indirect probes failed` : '';
  const lone = watch.affirmers.size > 0 ? '; a single other node claims that it answers' : '';
  return `${attempts} for ${seconds} s${helpers}${lone}`;
}
