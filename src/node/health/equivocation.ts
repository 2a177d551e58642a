/** The finding about validators that have contradicted themselves. It leaves the node ready: a restart would not help. */
import { type Finding, fail, warn } from '../../base/reporting/finding.ts';
import type { Equivocator, OrderingStatus } from '../../protocols/store/status.ts';

const statements: Readonly<Record<Equivocator['statement'], string>> = {
  prePrepare: 'proposals',
  prepare: 'votes',
  checkpoint: 'checkpoints',
  viewChange: 'view changes',
};

export function ofEquivocation(
  { equivocators = [], f }: OrderingStatus,
  nameOf: (node: string) => string,
): Finding | undefined {
  const proven = equivocators.filter(({ isProven }) => isProven);
  const [first] = proven.length > 0 ? proven : equivocators;
  if (first === undefined) return undefined;
  const name = nameOf(first.id);
  const replace = `Stop it, start a node with an empty data directory, and run: quorate validators replace ${first.id} NEW`;
  if (!first.isProven) {
    const found = `the validator here got two contradicting proposals in the name of validator ${name}`;
    const advice = `They are unsigned, so another validator could have made one up. Check whether two processes use the key of ${name}, or its pbft.log was replaced. If so: ${replace}`;
    return warn('equivocation', found, advice);
  }
  const others = proven.slice(1).map(({ id }) => nameOf(id));
  const found = `validator ${name} has signed two contradicting ${statements[first.statement]}`;
  const harm =
    proven.length <= f
      ? `The group tolerates ${f} such ${f === 1 ? 'validator' : 'validators'}, so the data is safe.`
      : 'That is more than the group tolerates, so check the data.';
  const unsteady = first.statement === 'checkpoint' ? 'its state machines are not deterministic, ' : '';
  return fail(
    'equivocation',
    others.length === 0 ? found : `${found}, and there is also proof against ${others.join(', ')}`,
    `It is malicious, ${unsteady}two processes use its key, or its pbft.log was replaced. ${harm} ${replace}`,
  );
}
