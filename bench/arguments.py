"""Types for the options of the measuring scripts. Sizes, rates and times are divisors there."""
import argparse
import math


def count(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("has to be 1 or more")
    return int(text)


def amount(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError("has to be above 0")
    return float(text)
