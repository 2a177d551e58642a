/** The workflows that a kind's hosts define beside it, for work that must not wait in the queue of an agent. */

import { reportUnless } from '../../base/catching.ts';
import { workflowOfKind } from '../../base/reporting/run-names.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { HomeWorkflows } from '../../work/workflows/home-workflows.ts';
import type { Workflow } from '../../work/workflows/workflows.ts';
import type { KindConfig } from '../shared/kinds/kind-options.ts';
import { type CleanupParts, cleanupCodeOf } from './cleanups.ts';

interface KindWorkflowsParts extends CleanupParts, Pick<Runtime, 'onError'> {
  readonly workflows: HomeWorkflows;
}

export class KindWorkflows {
  readonly #parts: KindWorkflowsParts;
  readonly #byKind = new Map<string, readonly Pick<Workflow<unknown, unknown>, 'dispose'>[]>();

  constructor(parts: KindWorkflowsParts) {
    this.#parts = parts;
  }

  /** Serves the workflows of a kind in the place of its former definition's. Returns the function that ends that. */
  define(config: KindConfig): () => Promise<void> {
    const { workflows, onError } = this.#parts;
    const { name: kind, patches, chain } = config;
    const options = { replace: true, ...(patches && { patches }), ...(chain && { chain }) };
    const all = { onDelete: cleanupCodeOf(this.#parts, config), background: config.background };
    const defined = Object.entries(all).flatMap(([name, code]) =>
      code === undefined ? [] : workflows.define(workflowOfKind(kind, name as keyof typeof all), code, options),
    );
    for (const former of this.#byKind.get(kind) ?? [])
      former.dispose().catch(reportUnless(onError, `replacing the kind '${kind}'`, 'STOPPED'));
    this.#byKind.set(kind, defined);
    return async () => {
      if (this.#byKind.get(kind) === defined) this.#byKind.delete(kind);
      await Promise.all(defined.map((workflow) => workflow.dispose()));
    };
  }
}
