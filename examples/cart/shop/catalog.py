"""What the shop sells. The key of a product names its counter in a cart, and its picture."""

from typing import NamedTuple


class Product(NamedTuple):
    title: str
    unit: str
    cents: int


PRODUCTS = {
    "apples": Product("Apples", "1 kg", 290),
    "bread": Product("Sourdough", "750 g", 450),
    "cheese": Product("Alpine cheese", "200 g", 580),
    "eggs": Product("Eggs", "box of 6", 320),
    "carrots": Product("Carrots", "bunch", 180),
    "tea": Product("Green tea", "100 g", 640),
}
