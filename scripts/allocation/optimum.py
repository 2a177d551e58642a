"""Reads the instances of check-allocation.ts as JSON, and prints the count and total of each optimum."""

import json
import sys
from typing import Any

import numpy as np
from scipy import sparse
from scipy.optimize import Bounds, LinearConstraint, linear_sum_assignment, milp


def by_matching(gains: np.ndarray, capacities: list[int]) -> list[tuple[int, int]]:
    """Gives each bidder a row for each unit that it can take. Unlike milp, this shares no code with HiGHS."""
    bidders = np.repeat(range(len(gains)), capacities)
    rows, units = linear_sum_assignment(gains[bidders], maximize=True)
    return list(zip(bidders[rows], units))


def by_milp(gains: np.ndarray, prices: np.ndarray, bids: list[dict[str, Any]]) -> list[tuple[int, int]]:
    bidders, units = gains.shape
    per_bidder = sparse.kron(sparse.eye(bidders), np.ones((1, units)))
    constraints = [
        LinearConstraint(sparse.kron(np.ones((1, bidders)), sparse.eye(units)), ub=1),
        LinearConstraint(per_bidder, ub=[bid["capacity"] for bid in bids]),
        LinearConstraint(per_bidder.multiply(np.nan_to_num(prices).ravel()), ub=[bid["budget"] for bid in bids]),
    ]
    result = milp(-gains.ravel(), constraints=constraints, integrality=1, bounds=Bounds(0, 1), options={"mip_rel_gap": 0})
    if not result.success:
        raise RuntimeError(result.message)
    return list(zip(*np.nonzero(result.x.reshape(gains.shape) > 0.5)))


def optimum(instance: dict[str, Any]) -> dict[str, float]:
    bids = instance["bids"]
    prices = np.array([bid["prices"] for bid in bids], dtype=float).repeat(instance["units"], axis=1)
    # One more unit outweighs any saving.
    reward = np.nan_to_num(prices).max(axis=0).sum() + 1
    gains = np.nan_to_num(reward - prices if instance["goal"] == "lowestCost" else prices)
    if "budget" in bids[0]:
        pairs = by_milp(gains, prices, bids)
    else:
        pairs = by_matching(gains, [bid["capacity"] for bid in bids])
    won = [prices[pair] for pair in pairs if gains[pair] > 0]
    return {"count": len(won), "total": float(sum(won))}


print(json.dumps([optimum(instance) for instance in json.load(sys.stdin)]))
