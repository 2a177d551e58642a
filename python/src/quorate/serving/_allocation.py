"""The bids, awards and outcome of `flow.allocate`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Generic, Literal, Required, TypedDict, TypeVar

from .._fields import Duration, T, given, milliseconds, refuse_unknown, typed
from ..agents import FoundAgent
from ..votes import ids_of
from ._rounds import Round, round_of

Lot = TypeVar("Lot", default=Any)


class AllocationTerms(TypedDict, total=False):
    """Who bids, and what wins.

    Attributes:
        goal: "lowestCost" awards as many lots as possible, at the lowest total. "highestBid" seeks the highest total.
        units: How many equal units there are of each lot. Default 1.
        units_per_bidder: The most units of each lot that one bidder gets. Default: no limit.
        reserve: The highest cost or the lowest bid that can win: one number for all lots, or one for each.
        award: The winners' action, which gets an `Award`. It declines by returning False or raising. Default "award".
        deadline: How long to wait for bids. Default: a day.
        sealed: Each bidder's site keeps its bid until all are fixed. Every bidder must be at a site.
        award_time: How long an award may take. If it has not begun by then, its lot goes to another bidder, and
            otherwise it is "unknown". Default: a day.
        solve_time: How long the solver may work on one plan. Default: a second.
    """

    bidders: Required[Sequence[str | FoundAgent]]
    goal: Required[Literal["lowestCost", "highestBid"]]
    units: int
    units_per_bidder: int
    reserve: float | Decimal | Sequence[float | Decimal]
    award: str
    deadline: Duration
    sealed: bool
    award_time: Duration
    solve_time: Duration


def _numbers(amounts: Any) -> Any:
    """A Decimal would travel as text. Anything else is left for the node to judge."""
    if isinstance(amounts, list | tuple) and any(isinstance(one, Decimal) for one in amounts):
        return [_numbers(one) for one in amounts]
    return float(amounts) if isinstance(amounts, Decimal) else amounts


@dataclass(frozen=True)
class Bid:
    """A bidder's answer: either `prices` in the order of the lots, where None passes, or one `price` for every lot.

    The bidder gets at most `capacity` awards, whose prices add up to at most `budget`. With `sizes`, one for each
    lot, `capacity` limits the sum of those instead. A `Decimal` becomes a float, which keeps 15 digits.
    """

    prices: Sequence[float | None] | None = None
    price: float | None = None
    capacity: int | Any | None = None  # With sizes, it may have a fraction.
    budget: float | None = None
    sizes: Sequence[float | None] | None = field(default=None, kw_only=True)

    if TYPE_CHECKING:

        def __init__(
            self,
            prices: Sequence[float | Decimal | None] | None = None,
            price: float | Decimal | None = None,
            capacity: float | Decimal | None = None,
            budget: float | Decimal | None = None,
            *,
            sizes: Sequence[float | Decimal | None] | None = None,
        ) -> None: ...

    def __post_init__(self) -> None:
        for name in ("prices", "price", "capacity", "budget", "sizes"):
            object.__setattr__(self, name, _numbers(getattr(self, name)))


@dataclass(frozen=True)
class Award[Lot]:
    """One unit of a lot, at the price that its winner has bid. `index` is the lot's position, and `round` an id."""

    lot: Lot
    index: int
    unit: int
    agent: str
    price: float
    round: str

    @property
    def decimal_price(self) -> Decimal:
        """The price as it was bid, for accounts that are kept in `Decimal`."""
        return Decimal(repr(self.price))


@dataclass(frozen=True)
class AcceptedAward(Award[Lot], Generic[Lot, T]):
    """An award with what the winner's action has returned."""

    result: T


@dataclass(frozen=True)
class UnawardedLot[Lot]:
    """A unit that nobody has taken. If `why` is "unknown", `agent` may have, so it was offered to nobody else."""

    lot: Lot
    index: int
    unit: int
    why: Literal["noBid", "reserve", "noRoom", "declined", "unknown"]
    reason: str
    agent: str | None


@dataclass(frozen=True)
class Allocation(Generic[Lot, T]):
    """Each unit is in `awards` or in `unawarded`. `total` is the sum of the prices, and `round` has the bids."""

    awards: list[AcceptedAward[Lot, T]]
    unawarded: list[UnawardedLot[Lot]]
    total: float
    declined: int
    optimal: bool
    reason: str
    round: Round[Bid]


def allocation_fields(terms: AllocationTerms) -> dict[str, Any]:
    refuse_unknown("allocate", terms, AllocationTerms)
    return given(
        bidders=ids_of(terms["bidders"]),
        goal=terms["goal"],
        units=terms.get("units"),
        unitsPerBidder=terms.get("units_per_bidder"),
        reserve=_numbers(terms.get("reserve")),
        award=terms.get("award"),
        deadlineMs=milliseconds(terms.get("deadline")),
        sealed=terms.get("sealed"),
        awardMs=milliseconds(terms.get("award_time")),
        solveMs=milliseconds(terms.get("solve_time")),
    )


def allocation_of(outcome: Mapping[str, Any], lots: Sequence[Any], of: type[T] | None) -> Allocation[Any, T]:
    """The lots are the caller's own objects, so they keep their classes."""

    def unit(one: Mapping[str, Any]) -> tuple[Any, int, int]:
        return lots[one["index"]], one["index"], one["unit"]

    return Allocation(
        awards=[
            AcceptedAward(*unit(one), one["agent"], one["price"], one["round"], typed(one.get("result"), of))
            for one in outcome["awards"]
        ],
        unawarded=[
            UnawardedLot(*unit(one), one["why"], one["reason"], one.get("agent")) for one in outcome["unawarded"]
        ],
        total=outcome["total"],
        declined=outcome["declined"],
        optimal=outcome["optimal"],
        reason=outcome["reason"],
        round=round_of(outcome["round"], Bid),
    )
