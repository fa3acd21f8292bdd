package web

import (
	"strings"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/webclient"
)

const hungryUnit = `[Service]
ExecStart=/bin/sh -c 'held=$$(head -c 40000000 /dev/zero | tr "\\0" x); while :; do seq 99999 >/dev/null; sleep 0.1; done'
`

func comparesUse(t *webclient.Tab) {
	t.Ctl("start", t.File("hungry.service", hungryUnit))
	defer t.Ctl("destroy", "hungry")
	t.Open("/units")
	for _, column := range []string{"Memory", "CPU"} {
		click(t, column)
		t.Sees("th[aria-sort=descending]", column)
		t.Sees("tbody tr:first-child", "hungry", "%", "MiB")
	}
	click(t, "Memory")
	t.Sees("th[aria-sort=descending]", "Memory")
	picture(t, "sorted")
	click(t, "Memory")
	t.Sees("tbody tr:last-child", "hungry")
	t.Do(chromedp.SendKeys("input[name=q]", "l"))
	t.Eventually("the search keeps the order", cluster.Soon, func() (string, bool) {
		return t.Text("main"), !strings.Contains(t.Text("main"), "hungry") && t.Text("th[aria-sort]") == "Memory"
	})
	t.Open("/")
	t.Sees("tbody tr", "till", "%", "iB")

	const top = "figure:last-child .plot > small"
	t.Open("/units/hungry.service")
	t.Sees(top, "MiB")
	scale := t.Text(top)
	t.Open("/units/talker.service")
	t.Sees(top, scale)
	t.Sees("#usage", "The samples begin at")
	t.Eventually("the last time is the browser's", cluster.Soon, func() (string, bool) {
		last := t.Text("figure:last-child .axis :last-child")
		return last, last == webclient.Evaluate[string](t, "new Date().toTimeString().slice(0, 5)")
	})
	t.Eventually("there is a value under the pointer", cluster.Soon, func() (string, bool) {
		at := webclient.Evaluate[[2]float64](t, `(box => [box.x + box.width / 2, box.y + box.height / 2])(
			document.querySelector('figure:last-child .readings span:has(small)').getBoundingClientRect())`)
		move := input.DispatchMouseEventParams{Type: "mouseMoved", X: at[0], Y: at[1]}
		if _, err := chromedp.Call(t.Ctx, input.DispatchMouseEvent, move); err != nil {
			t.Fatal(err)
		}
		return t.Text(".readings small"), strings.Contains(t.Text(".readings small"), "iB on m1")
	})
	picture(t, "pointer")
	click(t, "Own scale")
	t.Eventually("the scale is smaller", cluster.Soon, func() (string, bool) {
		return t.Text(top), t.Text(top) != "" && t.Text(top) != scale
	})
}
