"""Runs a library's learners, one for each seed. Reads one JSON request a line, and writes one answer a line.

Each class imports its own library, because a process needs only one. Scores are from 0 to 1, or None if unrated.
"""

import json
import random
import sys
from typing import Any

Json = dict[str, Any]
Point = list[float]
Scores = list[float | None]


class Mabwiser:
    """One bandit for each context. Its answer is the arm with the most ratings."""

    def __init__(self, settings: Json, space: list[Json], contexts: int, seed: int) -> None:
        from mabwiser.mab import MAB, LearningPolicy

        self.is_binary = settings["policy"] == "ThompsonSampling"
        policy = getattr(LearningPolicy, settings["policy"])(**settings.get("terms", {}))
        self.arms = self.arms_of(space[0])
        self.random = random.Random(seed)
        self.bandits = [MAB(self.arms, policy, seed=seed * 100 + context) for context in range(contexts)]
        self.counts = [dict.fromkeys(self.arms, 0) for _ in range(contexts)]

    @staticmethod
    def arms_of(setting: Json) -> list[float]:
        """A range becomes a grid of nine values."""
        if "choices" in setting:
            return list(range(setting["choices"]))
        return [setting["min"] + (setting["max"] - setting["min"]) * step / 8 for step in range(9)]

    def ask(self, count: int, context: int) -> list[Point]:
        untried = [arm for arm, ratings in self.counts[context].items() if ratings == 0]
        if untried:
            return [[self.random.choice(untried)] for _ in range(count)]
        return [[arm] for arm in self.bandits[context].predict([[0]] * count)]

    def tell(self, points: list[Point], scores: Scores, context: int) -> None:
        arms = [arm for [arm], score in zip(points, scores) if score is not None]
        if arms:
            self.bandits[context].partial_fit(arms, [self.reward(score) for score in scores if score is not None])
        for arm in arms:
            self.counts[context][arm] += 1

    def reward(self, score: float) -> float:
        """Thompson sampling takes only 0 and 1, so a fraction becomes the toss of a coin."""
        return int(self.random.random() < score) if self.is_binary and 0 < score < 1 else score

    def best(self, context: int) -> Point:
        return [max(self.arms, key=self.counts[context].get)]


class Wabbit:
    """One model for all contexts. Its answer is the arm that it is likeliest to try."""

    def __init__(self, settings: Json, space: list[Json], contexts: int, seed: int) -> None:
        from vowpalwabbit import Workspace

        self.arms = range(space[0]["choices"])
        self.random = random.Random(seed)
        self.model = Workspace(settings["arguments"])
        self.chances: list[list[float]] = []

    def lines(self, context: int, chosen: float | None = None, label: str = "") -> list[str]:
        return [f"shared |U c{context}"] + [f"{label if arm == chosen else ''} |A a{arm}" for arm in self.arms]

    def ask(self, count: int, context: int) -> list[Point]:
        self.chances.append(self.model.predict(self.lines(context)))
        return [[arm] for arm in self.random.choices(self.arms, self.chances[-1], k=count)]

    def tell(self, points: list[Point], scores: Scores, context: int) -> None:
        chances = self.chances.pop(0)
        for [arm], score in zip(points, scores):
            if score is not None:
                self.model.learn(self.lines(context, arm, f"0:{-score}:{chances[int(arm)]}"))

    def best(self, context: int) -> Point:
        return [max(zip(self.model.predict(self.lines(context)), self.arms))[1]]


class Optuna:
    """One study. Its answer is the trial with the highest score."""

    def __init__(self, settings: Json, space: list[Json], contexts: int, seed: int) -> None:
        import optuna
        from optuna.distributions import CategoricalDistribution, FloatDistribution

        optuna.logging.set_verbosity(optuna.logging.ERROR)
        self.space = {
            str(index): CategoricalDistribution(range(setting["choices"]))
            if "choices" in setting
            else FloatDistribution(setting["min"], setting["max"], log=setting.get("isLog", False))
            for index, setting in enumerate(space)
        }
        sampler = optuna.samplers.TPESampler(seed=seed, **settings)
        self.study = optuna.create_study(direction="maximize", sampler=sampler)
        self.batches: list[list[optuna.Trial]] = []

    def ask(self, count: int, context: int) -> list[Point]:
        self.batches.append([self.study.ask(self.space) for _ in range(count)])
        return [[trial.params[name] for name in self.space] for trial in self.batches[-1]]

    def tell(self, points: list[Point], scores: Scores, context: int) -> None:
        for trial, score in zip(self.batches.pop(0), scores):
            if score is not None:
                self.study.tell(trial, score)

    def best(self, context: int) -> Point:
        return [self.study.best_params[name] for name in self.space]


def serve(library: str, settings: Json, space: list[Json], contexts: int, seeds: list[int]) -> None:
    create = {"mabwiser": Mabwiser, "vowpalwabbit": Wabbit, "optuna": Optuna}[library]
    learners = [create(settings, space, contexts, seed) for seed in seeds]
    for line in sys.stdin:
        match json.loads(line):
            case ["ask", count, context]:
                answer = [learner.ask(count, context) for learner in learners]
            case ["tell", points, scores, context]:
                answer = [learner.tell(*own, context) for learner, *own in zip(learners, points, scores)]
            case ["best", context]:
                answer = [learner.best(context) for learner in learners]
            case request:
                raise ValueError(f"Unknown request: {request}")
        print(json.dumps(answer), flush=True)


serve(**json.loads(sys.argv[1]))
