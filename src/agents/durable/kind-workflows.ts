/** The workflows that a kind's hosts define beside it, for work that must not wait in the queue of an agent. */

import { reportUnless } from '../../base/catching.ts';
import { workflowOfKind } from '../../base/reporting/run-names.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { HomeWorkflows } from '../../work/workflows/home-workflows.ts';
import type { Workflow } from '../../work/workflows/workflows.ts';
import { type CleanupParts, cleanupCodeOf } from './cleanups.ts';
import type { Definition } from './definition/definition.ts';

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
  define(definition: Definition): () => Promise<void> {
    const { workflows } = this.#parts;
    const { name: kind, patches, chain } = definition;
    const options = { replace: true, ...(patches && { patches }), ...(chain && { chain }) };
    const all = { onDelete: cleanupCodeOf(this.#parts, definition), background: definition.background };
    const defined = Object.entries(all).flatMap(([name, code]) =>
      code === undefined ? [] : workflows.define(workflowOfKind(kind, name as keyof typeof all), code, options),
    );
    this.forget(kind);
    this.#byKind.set(kind, defined);
    return async () => {
      if (this.#byKind.get(kind) === defined) this.#byKind.delete(kind);
      await Promise.all(defined.map((workflow) => workflow.dispose()));
    };
  }

  /** Ends the workflows of a definition that has been replaced. */
  forget(kind: string): void {
    for (const former of this.#byKind.get(kind) ?? [])
      former.dispose().catch(reportUnless(this.#parts.onError, `replacing the kind '${kind}'`, 'STOPPED'));
    this.#byKind.delete(kind);
  }
}
