import { LIMITS } from '../../core/limits.ts';
import { isEnsemble } from '../../core/native/logletKinds.ts';
import { plural } from '../../core/text.ts';
import {
  type Candidate,
  type ChosenNodeset,
  chooseNodeset,
  type NodesetChoice,
  type NodesetOptions,
  noNodeset,
} from './nodeset.ts';

/** Chooses the stores of a striped loglet, and one sequencer for each stripe. This function is pure. */
export function chooseStripes(options: NodesetOptions): NodesetChoice {
  const { stripes = 1, separate = false } = options.striping ?? {};
  return separate && stripes > 1 ? chooseSeparate(options, stripes) : chooseShared(options, stripes);
}

/**
 * The sequencers are spread over the members. A member runs several if there are more stripes than members.
 */
function chooseShared(options: NodesetOptions, count: number): NodesetChoice {
  const choice = chooseNodeset(options);
  if (choice.choice === 'none') return choice;
  const members = choice.nodeset.flatMap(({ serverId }) =>
    options.candidates.filter((one) => one.serverId === serverId),
  );
  const first = members.findIndex(({ serverId }) => serverId === choice.sequencer.serverId);
  const stripes = Array.from({ length: count }, (_, stripe) => {
    const { serverId, incarnation } = members[(first + stripe) % members.length] ?? choice.sequencer;
    return { serverId, incarnation };
  });
  return { ...choice, sequencer: { ...choice.sequencer, stripes } };
}

/**
 * Each stripe's nodeset must satisfy the predecessor's rules by itself. The loglet's stores then include a
 * nodeset that the rules allow, which is all that a proof of coverage assumes about a successor.
 */
function chooseSeparate(options: NodesetOptions, count: number): NodesetChoice {
  const { servers } = options;
  const usable = options.candidates.filter((one) => !isEnsemble(one));
  const share = Math.floor((servers ?? usable).length / count);
  if (share === 0 || (servers !== undefined && servers.length % count !== 0))
    return noNodeset(
      `${plural((servers ?? usable).length, 'server')} cannot be divided into ` +
        `${count} nodesets of equal size.`,
    );
  const groups: ChosenNodeset[] = [];
  const isFree = ({ serverId }: Candidate) =>
    !groups.some(({ nodeset }) => nodeset.some((member) => member.serverId === serverId));
  for (let stripe = 0; stripe < count; stripe += 1) {
    const choice = chooseNodeset({
      ...options,
      candidates: usable.filter(isFree),
      size: Math.min(options.size, share),
      ...(servers && { servers: servers.slice(stripe * share, (stripe + 1) * share) }),
      ...(groups[0] && { durability: groups[0].durability, firm: true }),
    });
    if (choice.choice === 'none')
      return noNodeset(
        `Each of the ${count} stripes needs its own servers, and stripe ${stripe} has too few.`,
        ...choice.problems,
      );
    groups.push(choice);
  }
  const [first] = groups;
  const nodeset = groups.flatMap((group, stripe) => group.nodeset.map((member) => ({ ...member, stripe })));
  if (first === undefined || nodeset.length > LIMITS.nodesetSize)
    return noNodeset(`A loglet holds at most ${LIMITS.nodesetSize} servers, not ${nodeset.length}.`);
  return {
    ...first,
    nodeset,
    sequencer: { ...first.sequencer, stripes: groups.map(({ sequencer }) => sequencer) },
  };
}
