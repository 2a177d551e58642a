"""Prints, as JSON, the winners that pref_voting finds in each PrefLib file. It shares no code with Quorate."""

import json
import sys

from pref_voting.margin_based_methods import beat_path
from pref_voting.profiles_with_ties import ProfileWithTies
from pref_voting.scoring_methods import borda_for_profile_with_ties, plurality
from preflibtools.instances import OrdinalInstance


def winners_in(file: str) -> dict[str, list[str]]:
    election = OrdinalInstance(file)
    names = election.alternatives_name
    rankings = [{one: place for place, tied in enumerate(order, 1) for one in tied} for order in election.orders]
    counts = [election.multiplicity[order] for order in election.orders]
    profile = ProfileWithTies(rankings, rcounts=counts, candidates=sorted(names))
    # The candidates that a voter leaves out share the last place.
    profile.use_extended_strict_preference()
    rules = {"plurality": plurality, "borda": borda_for_profile_with_ties, "schulze": beat_path}
    return {name: [names[one] for one in sorted(rule(profile))] for name, rule in rules.items()}


print(json.dumps([winners_in(file) for file in sys.argv[1:]]))
