"""Bar charts as SVG. They bring their own background, so they can be read on light and dark pages."""

from dataclasses import dataclass
from xml.sax.saxutils import escape

PANEL_WIDTH, LABEL_WIDTH, BAR_WIDTH, ROW_HEIGHT = 430, 140, 215, 22
MARGIN, HEAD_HEIGHT, PANEL_HEAD_HEIGHT, GAP = 20, 62, 24, 20
COLUMNS = 2
INK, FAINT_INK, OWN_COLOR, OTHER_COLOR = "#1f2328", "#59636e", "#0b6bcb", "#a5aeb8"


@dataclass
class Panel:
    title: str
    higher_is_better: bool
    bars: dict[str, float]  # by label; Torc's are highlighted


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}"


def text(x: float, y: float, content: str, style: str = "") -> str:
    """`content` is escaped already."""
    return f'<text x="{x:.0f}" y="{y:.0f}" {style}>{content}</text>'


def draw_panel(panel: Panel, left: int, top: int) -> list[str]:
    hint = f'<tspan dx="8" font-weight="normal" fill="{FAINT_INK}">{"higher" if panel.higher_is_better else "lower"} is better</tspan>'
    parts = [text(left, top + 14, escape(panel.title) + hint, 'font-weight="bold"')]
    longest = max(panel.bars.values()) or 1
    x = left + LABEL_WIDTH
    for row, (label, value) in enumerate(panel.bars.items()):
        y, width = top + PANEL_HEAD_HEIGHT + row * ROW_HEIGHT, max(BAR_WIDTH * value / longest, 1)
        color = OWN_COLOR if label.startswith("Torc") else OTHER_COLOR
        parts += [text(x - 8, y + 13, escape(label), 'text-anchor="end"'),
                  f'<rect x="{x}" y="{y}" width="{width:.1f}" height="{ROW_HEIGHT - 5}" rx="2" fill="{color}"/>',
                  text(x + width + 6, y + 13, number(value))]
    return parts


def draw(title: str, subtitle: str, panels: list[Panel]) -> str:
    """The panels in two columns. All bars start at zero."""
    parts = [text(MARGIN, 28, escape(title), 'font-size="17" font-weight="bold"'),
             text(MARGIN, 47, escape(subtitle), f'fill="{FAINT_INK}"')]
    top = HEAD_HEIGHT
    for first in range(0, len(panels), COLUMNS):
        row = panels[first:first + COLUMNS]
        for column, panel in enumerate(row):
            parts += draw_panel(panel, MARGIN + column * PANEL_WIDTH, top)
        top += PANEL_HEAD_HEIGHT + ROW_HEIGHT * max(len(panel.bars) for panel in row) + GAP
    width = MARGIN + COLUMNS * PANEL_WIDTH
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{top}" viewBox="0 0 {width} {top}" role="img"',
                      f' font-family="Helvetica, Arial, sans-serif" font-size="12" fill="{INK}">',
                      f"<title>{escape(title)}</title>", '<rect width="100%" height="100%" rx="6" fill="#ffffff"/>', *parts, "</svg>\n"])
