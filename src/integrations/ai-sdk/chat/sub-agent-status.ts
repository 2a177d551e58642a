/** What a page learns of the sub-agents of its chat. It names nothing of `ai`, which an application of the hooks may lack. */

/** A question of `flow.approve` that the chat's user may decide. */
export interface SubAgentApproval {
  /** Pass it to `approve`. */
  readonly id: string;
  readonly name: string;
  readonly question: unknown;
}

/** A sub-agent that waits for an approval, shows its progress, or runs in the background. */
export interface SubAgentStatus {
  /** The call that has started it. */
  readonly toolCallId: string;
  readonly toolName: string;
  readonly isBackground: boolean;
  /** It waits for an approval, or a run that it waits for does. The question may be for somebody else. */
  readonly waitsForApproval: boolean;
  /** The open questions that `askUser` names. */
  readonly approvals: readonly SubAgentApproval[];
  /**
   * With `showProgress`: how many calls its action has ended, and the name of a step that has run for a second. Missing
   * while its run cannot be read.
   */
  readonly progress?: { readonly steps: number; readonly step: string | undefined };
}

/** The `onData` of `useChat` gets the whole list under this type, whenever it changes during an answer. */
export const subAgentsType = 'data-sub-agents';

/** The answer to an approval. */
export interface ChatDecision {
  readonly approved: boolean;
  readonly reason?: string | undefined;
}
