"""Compares the functions of GeoSPARQL with shapely and pyproj. BEAM_SEEDS is a seed, or a range such as 0..100."""

import json
import math
import os
import re
import sys
from collections.abc import Callable, Sequence
from functools import cache, partial, reduce
from itertools import pairwise
from pathlib import Path
from random import Random
from typing import Any
from urllib.request import Request, urlopen

from random_shapes import (
    SPHERE,
    along,
    anywhere,
    metres_along,
    metres_to_path,
    moved,
    on_grid,
    place,
    pyproj,
    region,
    route,
    shapely,
    square_metres_in,
)

PREFIXES = """PREFIX geo: <http://www.opengis.net/ont/geosparql#>
PREFIX geof: <http://www.opengis.net/def/function/geosparql/>"""
PLAIN_UNITS = "<http://www.opengis.net/def/uom/OGC/1.0/unity>"

# The share of the radius by which the manual lets a buffer be off.
BUFFER_TOLERANCE = 0.005

# How far a converted point may be from where PROJ has it.
GRID_METRES_MAX = 2.0

# PROJ has several shifts for the datums of these grids, and Beam has that of one area.
ONE_SHIFT_AREAS = {
    3003: (7.5, 44.0, 12.0, 46.5),
    3004: (12.0, 40.0, 18.0, 46.5),
    5514: (12.5, 49.0, 16.5, 50.8),
    31468: (10.5, 50.3, 13.5, 54.5),
}

# Shapely rounds crossings, and then misjudges edges that overlap. On the grid times this number, all crossings are whole numbers.
EXACT_SCALE = math.lcm(*range(1, 33))

# The patterns of the standard. Shapely has its own predicates for those of Simple Features.
PATTERNS = {
    "ehDisjoint": ["FF*FF****"],
    "ehMeet": ["FT*******", "F**T*****", "F***T****"],
    "ehOverlap": ["T*T***T**"],
    "ehCovers": ["T*TFT*FF*"],
    "ehCoveredBy": ["TFF*TFT**"],
    "ehInside": ["TFF*FFT**"],
    "ehContains": ["T*TFF*FF*"],
    "rcc8dc": ["FFTFFTTTT"],
    "rcc8ec": ["FFTFTTTTT"],
    "rcc8po": ["TTTTTTTTT"],
    "rcc8tppi": ["TTTFTTFFT"],
    "rcc8tpp": ["TFFTTFTTT"],
    "rcc8ntpp": ["TFFTFFTTT"],
    "rcc8ntppi": ["TTTFFTFFT"],
}
SIMPLE_FEATURES = ["Equals", "Disjoint", "Intersects", "Touches", "Crosses", "Within", "Contains", "Overlaps"]
SET_OPERATIONS = {
    "intersection": shapely.intersection,
    "union": shapely.union,
    "difference": shapely.difference,
    "symDifference": shapely.symmetric_difference,
}

Row = Sequence[Any]
failures: list[tuple[str, str]] = []


def term(value: Any) -> str:
    if isinstance(value, shapely.Geometry):
        return f'"{shapely.to_wkt(value, rounding_precision=-1)}"^^geo:wktLiteral'
    return f"{value:.17e}" if isinstance(value, float) else str(value)


def call(function: str, rows: Sequence[Row]) -> list[Any]:
    """The value of a function for each row of arguments, or None after an error."""
    variables = [f"?a{index}" for index in range(len(rows[0]))]
    values = "\n".join(f"({number} {' '.join(map(term, row))})" for number, row in enumerate(rows))
    query = f"""{PREFIXES} SELECT ?value {{
        VALUES (?row {" ".join(variables)}) {{ {values} }} BIND(geof:{function}({", ".join(variables)}) AS ?value)
    }} ORDER BY ?row"""
    headers = {
        "Authorization": f"Bearer {os.environ['BEAM_TOKEN']}",
        "Content-Type": "application/sparql-query",
        "Accept": "application/sparql-results+json",
    }
    with urlopen(Request(os.environ["BEAM_URL"] + "/sparql", query.encode(), headers)) as response:
        terms = [binding.get("value") for binding in json.load(response)["results"]["bindings"]]

    readers: dict[str, Callable[[str], Any]] = {"wktLiteral": without_system, "anyURI": str}
    return [found and readers.get(found["datatype"].split("#")[1], json.loads)(found["value"]) for found in terms]


def without_system(text: str) -> Any:
    return shapely.from_wkt(text.rpartition(">")[2])


def check(function: str, rows: Sequence[Row], is_right: Callable[..., Any]) -> None:
    """`is_right` gets Beam's value, and then the arguments."""
    for row, value in zip(rows, call(function, rows), strict=True):
        if value is None or not is_right(value, *row):
            failures.append((function, f"geof:{function}({', '.join(map(term, row))}) is {term(value)}"))


def compare(function: str, rows: Sequence[Row], expected: Callable[..., Any]) -> None:
    """Compares with a number, a boolean or a geometry that is computed from the arguments."""

    def is_right(value: Any, *row: Any) -> Any:
        other = expected(*row)
        if isinstance(other, shapely.Geometry):
            return value.is_valid and is_same_set(value, other)
        return math.isclose(value, other, rel_tol=1e-9, abs_tol=1e-6)

    check(function, rows, is_right)


def is_same_set(one: Any, other: Any) -> bool:
    """Whether each is within rounding of the other, both in its area and in what it has outside of that."""
    if one.is_empty or other.is_empty:
        return bool(one.is_empty and other.is_empty)
    # Shapely crashes on empty members.
    both = [[part for part in shapely.get_parts(shape) if not part.is_empty] for shape in (one, other)]
    for own, target in [both, both[::-1]]:
        samples = shapely.points(shapely.get_coordinates(shapely.segmentize(own, 0.1)))
        if shapely.distance(samples, shapely.GeometryCollection(target)).max() > 1e-9:
            return False
    return math.isclose(one.area, other.area, abs_tol=1e-9)


@cache
def enlarged(shape: Any) -> Any:
    return shapely.transform(shape, lambda coordinates: coordinates * EXACT_SCALE)


def exactly(function: Callable[..., Any]) -> Callable[..., Any]:
    """A function of shapely on two geometries, which it gets enlarged."""

    def on_enlarged(a: Any, b: Any) -> Any:
        value = function(enlarged(a), enlarged(b))
        is_geometry = isinstance(value, shapely.Geometry)
        return shapely.transform(value, lambda coordinates: coordinates / EXACT_SCALE) if is_geometry else value

    return on_enlarged


def matches(name: str, patterns: list[str], a: Any, b: Any) -> bool:
    if name.startswith("rcc8") and min(shapely.get_dimensions([a, b])) < 2:
        return False
    cells = re.sub("[012]", "T", matrix(a, b))
    return any(re.fullmatch(pattern.replace("*", "."), cells) for pattern in patterns)


def has_points_and_polygons(shape: Any) -> bool:
    """Shapely can take an isolated point of such a collection as a sign that the other geometry has area outside of it."""
    return {"Point", "Polygon"} <= {member.geom_type for member in members(shape)}


def relations(pairs: list[Row]) -> None:
    for name in SIMPLE_FEATURES:
        compare(f"sf{name}", pairs, exactly(getattr(shapely, name.lower())))
    for name, patterns in PATTERNS.items():
        compare(name, pairs, exactly(partial(matches, name, patterns)))
    for name in ["ehEquals", "rcc8eq"]:
        compare(name, pairs, exactly(shapely.equals))
    check("relate", [(a, b, f'"{exactly(matrix)(a, b)}"') for a, b in pairs], lambda value, *_: value)


@cache
def matrix(a: Any, b: Any) -> str:
    """The DE-9IM matrix. Shapely overlooks the ends of some lines that are far from the other geometry."""
    cells = list(a.relate(b))
    for cell, own, other in [(5, a, b), (7, b, a)]:
        parts = [part for part in shapely.get_parts(own) if not part.is_empty]
        lines = shapely.MultiLineString([part for part in parts if part.geom_type == "LineString"])
        has_area = any(part.geom_type == "Polygon" for part in parts)
        if not has_area and any(end.disjoint(other) for end in lines.boundary.geoms):
            cells[cell] = "0"
    return "".join(cells)


def set_operations(pairs: list[Row]) -> None:
    for name, operation in SET_OPERATIONS.items():
        compare(name, pairs, exactly(partial(combined, operation)))


def combined(operation: Callable[..., Any], a: Any, b: Any) -> Any:
    """Shapely's set operations fail or lose parts for some collections, so it gets those one member at a time."""
    if "GeometryCollection" not in (a.geom_type, b.geom_type):
        return operation(a, b)

    def without(parts: list[Any], others: list[Any]) -> list[Any]:
        return [reduce(shapely.difference, others, part) for part in parts]

    first, second = (sorted(shapely.get_parts(shape), key=shapely.get_dimensions) for shape in (a, b))
    pieces = {
        shapely.intersection: [one.intersection(other) for one in first for other in second],
        shapely.union: first + second,
        shapely.difference: without(first, second),
        shapely.symmetric_difference: without(first, second) + without(second, first),
    }
    return shapely.union_all(pieces[operation])


def constructions(shapes: list[Any]) -> None:
    rows = [[shape] for shape in shapes]
    compare("convexHull", rows, shapely.convex_hull)
    compare("envelope", rows, lambda shape: shape.envelope.convex_hull)
    compare("centroid", rows, shapely.centroid)
    compare("isSimple", rows, lambda shape: all(map(shapely.is_simple, members(shape))))
    compare("isEmpty", rows, shapely.is_empty)
    single = [[shape] for shape in shapes if shape.geom_type != "GeometryCollection"]
    compare("boundary", single, shapely.boundary)

    filled = [[shape] for shape in shapes if not shape.is_empty]
    compare("dimension", filled, shapely.get_dimensions)
    compare("numGeometries", filled, shapely.get_num_geometries)
    check("geometryType", filled, lambda value, shape: value.endswith(f"#{shape.geom_type}"))
    for index, name in enumerate(["minX", "minY", "maxX", "maxY"]):
        compare(name, filled, partial(lambda index, shape: shape.bounds[index], index))
    check("concaveHull", filled, is_concave_hull)
    check("boundingCircle", filled, is_bounding_circle)


def members(shape: Any) -> list[Any]:
    return list(shape.geoms) if shape.geom_type == "GeometryCollection" else [shape]


def is_concave_hull(hull: Any, shape: Any) -> Any:
    covers = all(hull.buffer(1e-9).covers(part) for part in shapely.get_parts(shape))
    return hull.is_valid and covers and shape.convex_hull.covers(hull)


def is_bounding_circle(circle: Any, shape: Any) -> Any:
    area = math.pi * shapely.minimum_bounding_radius(shape) ** 2
    return circle.covers(shape.convex_hull) and math.isclose(circle.area, area, rel_tol=0.001)


def is_buffer(buffer: Any, shape: Any, radius: float, _unit: str) -> Any:
    whole = shapely.union_all(shapely.get_parts(shape))
    margin = abs(radius) * BUFFER_TOLERANCE + 1e-9
    least, most = (whole.buffer(radius + sign * margin, quad_segs=64) for sign in [-1, 1])
    return buffer.is_valid and least.difference(buffer).area < 1e-12 and buffer.difference(most).area < 1e-12


def measures(random: Random, count: int) -> None:
    points = [[shapely.Point(place(random)), shapely.Point(place(random))] for _ in range(count)]
    compare("metricDistance", points, lambda a, b: SPHERE.inv(a.x, a.y, b.x, b.y)[2])

    lines = [shapely.LineString(route(random)) for _ in range(count)]
    compare("metricLength", [[line] for line in lines], lambda line: metres_along(list(line.coords)))
    nearby = [
        [shapely.Point(moved(line.coords[0], random.uniform(0, 360), 10 ** random.uniform(0, 7))), line]
        for line in lines
    ]
    compare("metricDistance", nearby, lambda p, line: metres_to_path((p.x, p.y), list(line.coords)))

    polygons = [[shapely.Polygon(region(random))] for _ in range(count)]
    compare("metricPerimeter", polygons, lambda polygon: metres_along(list(polygon.exterior.coords)))
    check("metricArea", polygons, lambda area, polygon: math.isclose(area, covered(polygon), rel_tol=1e-7, abs_tol=0.1))


def covered(polygon: Any) -> float:
    """The square metres that a ring winds around, also if it crosses itself."""
    parts = shapely.get_parts(shapely.make_valid(polygon, method="structure", keep_collapsed=False))
    shells = sum(square_metres_in(list(part.exterior.coords)) for part in parts)
    return float(shells - sum(square_metres_in(list(hole.coords)) for part in parts for hole in part.interiors))


def is_metric_buffer(random: Random, buffer: Any, shape: Any, metres: float) -> bool:
    """Tries points around the vertices and edges, most of them close to the edge of the buffer."""
    path = [(x, y) for x, y in shapely.get_coordinates(shape).tolist()]
    edges = list(pairwise(path)) or [(path[0], path[0])]
    for _ in range(60):
        share = random.choice([0.99, 1.01, random.uniform(0, 3)])
        start, end = random.choice(edges)
        centre = along(start, end, random.choice([0, 1, random.random()]))
        point = moved(centre, random.uniform(0, 360), metres * share)
        distance = metres_to_path(point, path)
        is_inside = shapely.intersects_xy(buffer, *point)
        if is_inside != (distance < metres) and abs(distance / metres - 1) > BUFFER_TOLERANCE:
            return False
    return bool(buffer.is_valid and shapely.box(-180, -90, 180, 90).covers(buffer))


def metric_buffers(random: Random, count: int) -> None:
    def radius() -> float:
        return float(random.choice([10 ** random.uniform(2, 7), random.uniform(1e6, 2e7)]))

    shapes = [random.choice([shapely.Point(place(random)), shapely.LineString(route(random))]) for _ in range(count)]
    check("metricBuffer", [[shape, radius()] for shape in shapes], partial(is_metric_buffer, random))

    # Pyproj can't tell what is inside of a polygon, so these buffers are compared with Beam's own distance.
    polygons = [(shapely.Polygon(region(random)), radius()) for _ in range(count // 2)]
    trials = []
    for (polygon, metres), buffer in zip(polygons, call("metricBuffer", polygons), strict=True):
        reach = SPHERE.geometry_length(polygon.exterior) / 4
        for _ in range(10):
            away = random.choice([metres * 0.99, metres * 1.01, random.uniform(0, reach)])
            point = shapely.Point(moved(random.choice(polygon.exterior.coords), random.uniform(0, 360), away))
            trials.append((point, polygon, metres, buffer.intersects(point)))
    for (point, polygon, metres, is_inside), distance in zip(
        trials, call("metricDistance", [t[:2] for t in trials]), strict=True
    ):
        if is_inside != (distance < metres) and abs(distance / metres - 1) > BUFFER_TOLERANCE:
            failures.append(
                (
                    "metricBuffer",
                    f"{term(point)} is {distance} m from {term(polygon)}, against its buffer of {metres} m",
                )
            )


def grids(random: Random) -> None:
    """Converts places of each grid's area both ways, and compares with the conversion that PROJ chooses."""
    table = Path(__file__).parents[2] / "node/query/geo/src/system/grids.txt"
    codes = [int(line.split("|")[0]) for line in table.read_text().splitlines() if not line.startswith("#")]
    for code in codes:
        system = pyproj.CRS(code)
        west, south, east, north = ONE_SHIFT_AREAS.get(code) or system.area_of_use.bounds
        places = [shapely.Point(random.uniform(west, east), random.uniform(south, north)) for _ in range(10)]
        transformer = pyproj.Transformer.from_crs("OGC:CRS84", system)
        theirs = {place: shapely.Point(transformer.transform(place.x, place.y)) for place in places}

        literals = [[f'"<EPSG:{code}> {point.wkt}"^^geo:wktLiteral', place] for place, point in theirs.items()]
        check("metricDistance", literals, lambda metres, *_: metres < GRID_METRES_MAX)
        units_max = GRID_METRES_MAX / (111_000 if system.is_geographic else system.axis_info[0].unit_conversion_factor)
        check("transform", [[place, f"<EPSG:{code}>"] for place in places], partial(is_near, theirs, units_max))


def is_near(theirs: dict[Any, Any], units_max: float, ours: Any, place: Any, _system: str) -> Any:
    return ours.distance(theirs[place]) < units_max


def run(random: Random) -> None:
    pairs: list[Row] = [[draw(random), draw(random)] for draw in [on_grid] * 100 + [anywhere] * 30]
    relations([pair for pair in pairs if not any(map(has_points_and_polygons, pair))])
    set_operations(pairs)

    shapes = [first for first, _ in pairs]
    constructions(shapes)
    radii = [0.0, -0.05, -0.3, 0.01, 0.3, 1.0, 20.0]
    check("buffer", [[shape, random.choice(radii), PLAIN_UNITS] for shape in shapes[::3]], is_buffer)

    measures(random, 60)
    metric_buffers(random, 24)
    grids(random)


def main() -> None:
    first, _, end = os.environ.get("BEAM_SEEDS", "1").partition("..")
    for seed in range(int(first), int(end or int(first) + 1)):
        run(Random(seed))

    for function in sorted({function for function, _ in failures}):
        cases = [case for name, case in failures if name == function]
        print(f"{len(cases)} wrong values of {function}; the shortest:\n  {min(cases, key=len)[:2000]}")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
