package await

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// paddingMax keeps one long name from pushing all states off the screen.
const paddingMax = 28

// afterResult is how long the lines stay away after a result. Other results often follow at once, and one
// that goes through a pipe such as tee reaches the terminal a little later.
const afterResult = 15 * time.Millisecond

// show draws a line on the terminal for each unit that isn't done. Units that wait for others
// come last, so they are the ones that a low terminal leaves out.
func (w *waiter) show(now time.Time) {
	if !w.live.Terminal() {
		return
	}
	var lines, queued []string
	rollsBack := w.releasing() && w.release.Release.State == api.ReleaseRollingBack
	if w.releasing() {
		lines = []string{w.headline()}
	}
	padding := 0
	for _, g := range w.goals {
		padding = min(max(padding, len(short(g.Name))), paddingMax)
	}
	for _, name := range w.openNames() {
		o, label := w.last[name], fmt.Sprintf("%-*s", padding, short(name))
		state := cmp.Or(w.pulls[name], w.stateOf(name))
		if _, runs := w.runs[name]; runs {
			state = "started"
		}
		switch {
		case !o.Queued:
			lines = append(lines, output.ProgressLine(label, now.Sub(cmp.Or(w.began[name], now)), state))
		case !rollsBack: // otherwise its turn never comes
			queued = append(queued, label+"       waiting for "+state)
		}
	}
	w.live.Show(append(lines, queued...)...)
}

func short(name unit.Name) string { return strings.TrimSuffix(string(name), ".service") }

func (w *waiter) headline() string {
	r := w.release.Release
	text := fmt.Sprintf("release %d of %s: %s", r.Number, w.release.Set, r.State)
	if f := r.Failure; f != nil {
		return fmt.Sprintf("%s; %s failed: %s", text, cmp.Or(short(f.Unit), "it"), f.Cause)
	}
	return fmt.Sprintf("%s, %d of %d done", text, len(w.goals)-len(w.open), len(w.goals))
}

// pullOf describes the pulls that a unit waits for; empty: there are none. A machine's own words
// begin with the image's digest, which alone would fill the line.
func pullOf(u api.Unit) string {
	var pulls []string
	for _, s := range u.States {
		reason := s.Cause()
		if s.AwaitsStandIn() {
			reason = cmp.Or(s.StandIn.Cause(), reason)
		}
		if reason.Kind != registry.KindPull || cmp.Or(s.MachineIs, api.StateAlive) != api.StateAlive {
			continue
		}
		_, said, _ := strings.Cut(reason.Text, ": ")
		image, _, _ := strings.Cut(reason.Subject, "@")
		image = image[strings.LastIndexByte(image, '/')+1:]
		pulls = append(pulls, fmt.Sprintf("%s: pulling %s%s", s.Called(), image, pullProgress(said)))
	}
	return strings.Join(pulls, "; ")
}

// pullProgress makes a bar of a line such as "e3b0c44298fc: Downloading 20MB/80MB  10MB/s".
func pullProgress(said string) string {
	if subject, rest, has := strings.Cut(said, ": "); has && !strings.Contains(subject, " ") { // a layer, or the image again
		said = strings.Replace(rest, "Pull complete", "a layer is complete", 1)
	}
	if _, size, has := strings.Cut(said, ": "); has && strings.HasSuffix(size, " received") { // by another pull there
		said = size
	}
	sizes, downloads := strings.CutPrefix(said, "Downloading ")
	if !downloads {
		return ", " + said
	}
	done, rest, _ := strings.Cut(sizes, "/")
	total, _, _ := strings.Cut(rest, " ")
	return " " + output.Bar(parseSize(done), parseSize(total)) + " " + sizes
}

// parseSize returns 0 for a text that is no size.
func parseSize(text string) float64 {
	number := strings.TrimRight(text, "kMGTB")
	value, _ := strconv.ParseFloat(number, 64)
	return value * map[string]float64{"B": 1, "kB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12}[text[len(number):]]
}
