/** The channels from the homes that the queried node validates. */
import { type ChannelStatus, notesOn } from '../base/reporting/channel-status.ts';
import { backlogOfChannel, channelInWords, toneOfChannel } from '../control/overview/words.ts';
import { Dot, Few, Section, useMesh } from './pieces.tsx';

export function Channels() {
  const { channels = [] } = useMesh().mesh;
  if (channels.length === 0) return null;
  return (
    <Section title="Channels">
      <Few of={channels} most={6}>
        {(some) => (
          <ul class="rows">
            {some.map((channel) => (
              <Channel key={channelInWords(channel)} {...channel} />
            ))}
          </ul>
        )}
      </Few>
    </Section>
  );
}

function Channel(channel: ChannelStatus) {
  return (
    <li>
      <Dot tone={toneOfChannel(channel)} />
      <div>
        <b>{channelInWords(channel)}</b>
        {notesOn(channel).map((note) => (
          <p key={note}>{note}</p>
        ))}
      </div>
      <small>{backlogOfChannel(channel)}</small>
    </li>
  );
}
