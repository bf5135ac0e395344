#!/usr/bin/env python3
"""Writes src/system/grids.txt from the EPSG dataset of pyproj: python3 grids.py >src/system/grids.txt

A datum has many published shifts to WGS 84. Each grid gets the one that agrees best with PROJ over its whole area.
"""

import math
import warnings
from typing import Any

import pyproj  # type: ignore[import-not-found]

# fmt: off
CODES = [
    # The world, Europe and the poles.
    3857, 3395, 3034, 3035, 3413, 3031, *range(32601, 32661), *range(32701, 32761), *range(25828, 25838), *range(3040, 3050),
    # Countries of Europe.
    28992, 27700, 29902, 29903, 2157, 2154, 27572, *range(3942, 3951), 31370, 3812, 2169, 2056, 21781,
    *range(31466, 31470), 4647, 5650, 5243, *range(31254, 31260), 31287, 3416, 5514, 2180, *range(2176, 2180), 23700,
    3794, 3765, 3844, 7801, 2100, 3003, 3004, 6707, 6708, 6709, 3763, 3006, *range(3007, 3019), 3067, *range(3873, 3886),
    *range(5105, 5131), 3301, 3059, 3346, 3057,
    # The Americas.
    *range(26907, 26923), 5070, 3310, 2263, 3347, 3978, 3005, 6372, *range(31978, 31986), 9377,
    # Asia and Oceania.
    *range(28349, 28357), *range(7849, 7857), 3577, 3112, 2193, *range(6669, 6688), 5179, 5186, 3826, 3414, 2326, 2039,
    # Longitudes and latitudes of older datums.
    4277, 4289, 4313, 4314, 4312, 4149, 4150,
]
# fmt: on

# The points of each area that are compared, along each axis.
SAMPLES = 12

# How far a length in the plane may be from that on the earth. The sphere, which measures all other places, is as far off.
SCALE_ERROR_MAX = 0.0045

# Where the countries of a grid have different shifts, the area that decides.
DECIDING_AREAS = {5514: (12.5, 49.0, 16.5, 50.8)}


def median_error(definition: str, system: Any) -> float:
    """How far a definition is from PROJ's own choice, in units of the system."""
    west, south, east, north = DECIDING_AREAS.get(system.to_epsg(), system.area_of_use.bounds)
    theirs = pyproj.Transformer.from_crs(4326, system, always_xy=True)
    ours = pyproj.Transformer.from_crs("+proj=longlat +datum=WGS84", definition, always_xy=True)
    steps = [(step + 0.5) / SAMPLES for step in range(SAMPLES)]
    points = [(west + (east - west) % 360.001 * x, south + (north - south) * y) for x in steps for y in steps]
    errors = sorted(abs(complex(*ours.transform(*point)) - complex(*theirs.transform(*point))) for point in points)
    return errors[len(errors) // 2]


def shift(step: Any) -> str:
    """A shift as PROJ strings have it: metres, arcseconds by which the position is turned, and parts per million."""
    turn = math.degrees(3600) * (-1 if "Coordinate Frame" in step.method_name else 1)
    factors = [1, 1, 1, turn, turn, turn, 1e6]
    numbers = (own.value * own.unit_conversion_factor * factor for own, factor in zip(step.params, factors))
    return ",".join(f"{number + 0:.9g}" for number in numbers)


def definitions(system: Any) -> list[str]:
    """The PROJ strings of a system, one for each shift of its datum that needs no file."""
    words = system.to_proj4().split()
    plain = " ".join(word for word in words if not word.startswith(("+towgs84", "+type", "+no_defs", "+wktext")))
    if "+datum=" in plain or "+nadgrids=@null" in plain:
        return [plain]

    found = []
    for transformer in pyproj.transformer.TransformerGroup(system.geodetic_crs, 4326).transformers:
        operation = pyproj.crs.CoordinateOperation.from_json(transformer.to_json())
        for step in operation.operations or [operation]:
            if step.towgs84 and "Inverse" not in step.name:
                found.append(f"{plain} +towgs84={shift(step)}")
    return found or [f"{plain} +towgs84=0,0,0"]


def is_true(projection: Any, box: list[float]) -> bool:
    """Whether lengths are nearly true at the corners of a box, in the middle of its sides, and at its centre."""
    west, south, east, north = box
    for x in (west, (west + east) / 2, east):
        for y in (south, (south + north) / 2, north):
            factors = projection.get_factors(*projection(x, y, inverse=True))
            if not all(abs(scale - 1) <= SCALE_ERROR_MAX for scale in (factors.tissot_semimajor, factors.tissot_semiminor)):
                return False
    return True


def true_plane(definition: str, area: tuple[float, ...]) -> str:
    """A box in which a grid may be measured in its plane. It grows from the centre of the area, and at first has its shape."""
    if definition.startswith(("+proj=longlat", "+proj=merc")):
        return ""
    projection = pyproj.Proj(definition.replace(" +pm=paris", ""))
    west, south, east, north = area
    width = (east - west) % 360.001
    latitude = (south + north) / 2
    x, y = projection(west + width / 2, latitude)
    across, along = 500 * width * math.cos(math.radians(latitude)), 500 * (north - south)
    box = [x - across, y - along, x + across, y + along]
    if not is_true(projection, box):
        return ""

    growing = {0: -1, 1: -1, 2: 1, 3: 1}
    while growing:
        for side, sign in list(growing.items()):
            wider = box.copy()
            wider[side] += sign * 0.005 * (box[side % 2 + 2] - box[side % 2])
            if abs(wider[side] - (x, y)[side % 2]) < 1e7 and is_true(projection, wider):
                box = wider
            else:
                del growing[side]
    return " ".join(str(round(side)) for side in box)


def line(code: int) -> str:
    system = pyproj.CRS.from_epsg(code)
    first_axis = "north" if system.axis_info[0].name in ("Northing", "Geodetic latitude") else "east"
    area = " ".join(f"{side:g}" for side in system.area_of_use.bounds)
    best = min(definitions(system), key=lambda definition: median_error(definition, system))
    return f"{code}|{system.name}|{first_axis}|{area}|{true_plane(best, system.area_of_use.bounds)}|{best}"


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    version = pyproj.database.get_database_metadata("EPSG.VERSION")
    print(f"# Written by grids.py. The parameters are from the EPSG Geodetic Parameter Dataset {version}, which IOGP owns.")
    print("# code|name|first axis|area of use: west south east north|box with true lengths, in the same order|PROJ string")
    for code in sorted(CODES):
        print(line(code))
