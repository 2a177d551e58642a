import type { Clock } from '../../../../base/runtime/clock.ts';
import { eventLoopLag, type MetricSources } from '../../../../protocols/infrastructure/monitor/metric-sources.ts';

/** A page cannot measure its processor or memory usage. */
export const processMetrics = (clock: Clock): MetricSources => ({ eventLoopLag: eventLoopLag(clock) });
