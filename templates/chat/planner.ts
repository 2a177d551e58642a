// A sub-agent. Its chat calls it as a tool, and the page shows its steps and its question.
import { setTimeout } from 'node:timers/promises';
import { defineAgent, isQuorateError } from 'quorate';

/** A stand-in for a slow service. */
export const agency = { ask: (_request: string): Promise<void> => setTimeout(2_500) };

export const planner = defineAgent({
  name: 'planner',
  eager: true, // Saves commits. Remove it if an action has side effects outside of flow.step.
  actions: {
    async plan({ flow }, { city }: { city: string }) {
      // After a crash, a step that has ended does not run again.
      await flow.step('Finding trains', () => agency.ask(`Trains to ${city}`));
      await flow.step('Comparing hotels', () => agency.ask(`Hotels in ${city}`));
      try {
        await flow.approve('reserve', `Reserve a train and two nights in ${city} for €420?`);
      } catch (error) {
        if (!isQuorateError(error, 'NOT_PERMITTED')) throw error;
        return `Nothing is reserved in ${city}.`;
      }
      await flow.step('Reserving', () => agency.ask(`Reserve ${city}`));
      return `Your trip to ${city} is reserved.`;
    },
  },
});
