"""Scores each payment against the recent payments of its account."""

import numpy as np
from pydantic import BaseModel, Field, ValidationError
from statefun import (
    Context,
    LongType,
    Message,
    StatefulFunctions,
    ValueSpec,
    make_json_type,
)

from service import reject, reply, serve

MAX_HISTORY = 50
MIN_SPREAD_CENTS = 500

SCORE = make_json_type("risk/Score")
STATES = [
    ValueSpec("payments", LongType),
    ValueSpec("recent", make_json_type("risk/Amounts")),
]

functions = StatefulFunctions()


class Payment(BaseModel):
    cents: int = Field(gt=0, lt=10**12)


@functions.bind("risk/account", specs=STATES)
async def score(context: Context, message: Message) -> None:
    """Replies with the payment's number, and its standard deviations above the mean."""
    try:
        cents = Payment.model_validate_json(message.raw_value()).cents
    except ValidationError as error:
        return reject(context, 422, f"cents: {error.errors()[0]['msg']}")
    recent = context.storage.recent or []
    amounts = np.array(recent or [cents])
    deviations = float((cents - amounts.mean()) / max(amounts.std(), MIN_SPREAD_CENTS))
    number = (context.storage.payments or 0) + 1
    context.storage.payments = number
    context.storage.recent = [*recent, cents][-MAX_HISTORY:]
    reply(context, {"number": number, "score": round(deviations, 2)}, SCORE)


if __name__ == "__main__":
    serve(functions)
