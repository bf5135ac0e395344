"""Seeded random geometries, for the comparison with shapely and pyproj."""

import math
from collections.abc import Callable
from importlib import import_module
from itertools import pairwise
from random import Random
from typing import Any

# The linter has none of these packages.
shapely = import_module("shapely")
pyproj = import_module("pyproj")

SPHERE = pyproj.Geod(a=6371008.8, f=0)
TYPES = ["POINT", "LINESTRING", "POLYGON", "MULTIPOINT", "MULTILINESTRING", "MULTIPOLYGON", "GEOMETRYCOLLECTION"]

# The points of an edge among which the nearest ones are sought.
SAMPLES = 48

Position = tuple[float, float]


def on_grid(random: Random) -> Any:
    """A geometry on a small grid, where most pairs touch or overlap."""
    return valid(random, lambda: (random.randint(0, 4), random.randint(0, 4)))


def anywhere(random: Random) -> Any:
    """A geometry whose coordinates have 14 decimals. Shapely would not write more without loss."""
    return valid(random, lambda: (round(random.uniform(-1, 3), 14), round(random.uniform(48, 52), 14)))


def valid(random: Random, position: Callable[[], Position]) -> Any:
    kind = random.choice([*TYPES, "POLYGON", "LINESTRING"])
    if random.random() < 0.03:
        return shapely.from_wkt(f"{kind} EMPTY")
    while not (shape := attempt(random, kind, position)).is_valid:
        pass
    return shape


def attempt(random: Random, kind: str, position: Callable[[], Position]) -> Any:
    if kind == "POINT":
        return shapely.Point(position())
    if kind == "LINESTRING":
        points = [position() for _ in range(random.randint(2, 5))]
        return shapely.LineString(points + points[:1] * (random.random() < 0.15))
    if kind == "POLYGON":
        polygon = shapely.Polygon([position() for _ in range(random.randint(3, 6))])
        if random.random() < 0.2:
            shell = shapely.MultiPoint([position() for _ in range(12)]).convex_hull
            if shell.geom_type == "Polygon":
                return shapely.Polygon(shell.exterior, [polygon.exterior])
        return polygon
    if kind == "GEOMETRYCOLLECTION":
        kinds = random.choices(TYPES[:3], k=random.randint(1, 3))
        return shapely.GeometryCollection([attempt(random, member, position) for member in kinds])
    members = [attempt(random, kind.removeprefix("MULTI"), position) for _ in range(random.randint(1, 3))]
    return {"MULTIPOINT": shapely.MultiPoint, "MULTILINESTRING": shapely.MultiLineString}.get(
        kind, shapely.MultiPolygon
    )(members)


def place(random: Random) -> Position:
    """A longitude and a latitude, often at or near the antimeridian or a pole."""
    inset = random.choice([0, 10 ** random.uniform(-5, 1)])
    longitude = random.choice([random.uniform(-180, 180), 180 - inset, inset - 180])
    latitude = random.choice(
        [random.uniform(-90, 90), random.uniform(-60, 60), random.choice([90 - inset, inset - 90])]
    )
    return longitude, latitude


def moved(start: Position, azimuth: float, metres: float) -> Position:
    longitude, latitude, _ = SPHERE.fwd(*start, azimuth, metres)
    return longitude, latitude


def route(random: Random) -> list[Position]:
    """Up to five places that are from 10 m to 5,000 km apart."""
    metres = 10 ** random.uniform(1, 6.7)
    places = [place(random)]
    for _ in range(random.randint(1, 4)):
        places.append(moved(places[-1], random.uniform(0, 360), metres * random.uniform(0.2, 1)))
    return places


def region(random: Random) -> list[Position]:
    """A closed ring with corners from 30 m to 3,000 km around a place. At the antimeridian, it may cross itself."""
    centre = place(random)
    metres = 10 ** random.uniform(2, 6.5)
    corners = random.randint(5, 9)
    azimuths = [360 * (corner + random.random() / 2) / corners for corner in range(corners)]
    ring = [moved(centre, azimuth, metres * random.uniform(0.3, 1)) for azimuth in azimuths]
    return (ring + ring[:1])[:: random.choice([1, -1])]


def along(start: Position, end: Position, share: float) -> Position:
    """A point of an edge, which is straight in longitude and latitude."""
    latitude = start[1] + (end[1] - start[1]) * share
    return start[0] + (end[0] - start[0]) * share, max(-90, min(90, latitude))


def metres_to_path(point: Position, path: list[Position]) -> float:
    if len(path) == 1:
        return float(SPHERE.inv(*point, *path[0])[2])
    return min(metres_to_edge(point, start, end) for start, end in pairwise(path))


def metres_to_edge(point: Position, start: Position, end: Position) -> float:
    """The least of pyproj's distances to points of the edge. They get denser around each minimum."""

    def metres(share: float) -> float:
        return float(SPHERE.inv(*point, *along(start, end, share))[2])

    def narrowed(share: float) -> float:
        least, step = metres(share), 1 / SAMPLES
        for _ in range(48):
            step /= 2
            others = [max(share - step, 0), min(share + step, 1)]
            least, share = min((least, share), *((metres(other), other) for other in others))
        return least

    samples = [metres(index / SAMPLES) for index in range(SAMPLES + 1)]
    minima = [index for index, sample in enumerate(samples) if sample == min(samples[max(index - 1, 0) : index + 2])]
    return min(narrowed(index / SAMPLES) for index in minima)


def in_the_limit(measure: Callable[[list[Position]], float], path: list[Position]) -> float:
    """The measure of a path whose edges are cut ever finer, by Richardson's extrapolation."""

    def cut(steps: int) -> list[Position]:
        return [along(start, end, step / steps) for start, end in pairwise(path) for step in range(steps)] + path[-1:]

    return (4 * measure(cut(1000)) - measure(cut(500))) / 3


def metres_along(path: list[Position]) -> float:
    return in_the_limit(lambda points: SPHERE.geometry_length(shapely.LineString(points)), path)


def square_metres_in(ring: list[Position]) -> float:
    """Shapely's area in Lambert's cylindrical projection, which keeps areas."""
    first = math.radians(ring[0][1])

    def projected(position: Position) -> Position:
        latitude = math.radians(position[1])
        height = 2 * math.cos((latitude + first) / 2) * math.sin((latitude - first) / 2)
        return math.radians(position[0]) * SPHERE.a, height * SPHERE.a

    return in_the_limit(lambda points: shapely.Polygon(map(projected, points)).area, ring)
