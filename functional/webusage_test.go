package functional

import (
	"strings"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

const hungryUnit = `[Service]
ExecStart=/bin/sh -c 'held=$$(head -c 40000000 /dev/zero | tr "\\0" x); while :; do seq 99999 >/dev/null; sleep 0.1; done'
`

func (t *tab) comparesUse() {
	t.ctl("start", t.file("hungry.service", hungryUnit))
	defer t.ctl("destroy", "hungry")
	t.open("/units")
	for _, column := range []string{"Memory", "CPU"} {
		t.click(column)
		t.sees("th[aria-sort=descending]", column)
		t.sees("tbody tr:first-child", "hungry", "%", "MiB")
	}
	t.click("Memory")
	t.sees("th[aria-sort=descending]", "Memory")
	t.picture("sorted")
	t.click("Memory")
	t.sees("tbody tr:last-child", "hungry")
	t.do(chromedp.SendKeys("input[name=q]", "l"))
	t.eventually("the search keeps the order", soon, func() (string, bool) {
		return t.text("main"), !strings.Contains(t.text("main"), "hungry") && t.text("th[aria-sort]") == "Memory"
	})
	t.open("/")
	t.sees("tbody tr", "till", "%", "iB")

	const top = "figure:last-child .plot > small"
	t.open("/units/hungry.service")
	t.sees(top, "MiB")
	scale := t.text(top)
	t.open("/units/talker.service")
	t.sees(top, scale)
	t.sees("#usage", "The samples begin at")
	t.eventually("the last time is the browser's", soon, func() (string, bool) {
		last := t.text("figure:last-child .axis :last-child")
		return last, last == evaluate[string](t, "new Date().toTimeString().slice(0, 5)")
	})
	t.eventually("there is a value under the pointer", soon, func() (string, bool) {
		at := evaluate[[2]float64](t, `(box => [box.x + box.width / 2, box.y + box.height / 2])(
			document.querySelector('figure:last-child .readings span:has(small)').getBoundingClientRect())`)
		move := input.DispatchMouseEventParams{Type: "mouseMoved", X: at[0], Y: at[1]}
		if _, err := chromedp.Call(t.ctx, input.DispatchMouseEvent, move); err != nil {
			t.Fatal(err)
		}
		return t.text(".readings small"), strings.Contains(t.text(".readings small"), "iB on m1")
	})
	t.picture("pointer")
	t.click("Own scale")
	t.eventually("the scale is smaller", soon, func() (string, bool) {
		return t.text(top), t.text(top) != "" && t.text(top) != scale
	})
}
