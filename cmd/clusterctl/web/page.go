package web

import (
	"fmt"
	"html/template"
	"io"
	"maps"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// page is a drawing of a view.
type page struct {
	title string
	write func(io.Writer) error
}

// screen is a page as the browser gets it.
type screen struct {
	Title string `json:"title"`
	HTML  string `json:"html"`
	Who   string `json:"who"`
	// IsViewer says that the user may open the views of the whole cluster.
	IsViewer bool `json:"isViewer"`
}

func newPage[T any](title, name string, data T) page {
	return page{title, func(w io.Writer) error { return templates().ExecuteTemplate(w, name, data) }}
}

func (p page) render(who overview.Caller) screen {
	var html strings.Builder
	if err := p.write(&html); err != nil {
		return failure(err).render(who)
	}
	return screen{p.title, html.String(), fmt.Sprintf("%s · %s", who.Name, who.Role), who.May(api.ForViewers)}
}

func failure(err error) page {
	title := map[int]string{api.ExitUnknown: "Not found", api.ExitRefused: "Not allowed"}[api.ExitCode(err)]
	if title == "" {
		title = "That did not work"
	}
	return newPage(title, "failure.html", struct{ Title, Text string }{title, err.Error()})
}

func openUnknown(v *visit) func() (page, error) {
	return func() (page, error) { return page{}, api.NotFound("there is no view at %s", v.URL.Path) }
}

var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"unitURL": unitURL, "appURL": appURL, "machineURL": machineURL, "short": short, "size": phrase.Size, "plural": output.Plural,
		"machineName": output.MachineName, "hostOf": output.HostOf, "ago": ago, "span": span, "lines": linesOf, "advice": adviceOf,
		"groups": groupsOf, "severity": severityOf, "problemURL": problemURL, "percent": percent,
		"some": phrase.SomeOf[string], "successor": successor, "loss": loss,
		"stamp": func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
		"minus": func(a, b int) int { return a - b },
	}).ParseFS(files, "templates/*.html"))
})

func unitURL(name unit.Name) string           { return "/units/" + url.PathEscape(string(name)) }
func appURL(set string) string                { return "/apps/" + url.PathEscape(set) }
func machineURL(id registry.MachineID) string { return "/machines/" + url.PathEscape(string(id)) }

// address is a view's parameters.
type address url.Values

// With returns the link to the same view with one other parameter. An empty value removes that.
func (a address) With(name, value string) string {
	values := url.Values{}
	maps.Copy(values, a)
	values.Del(name)
	if value != "" {
		values.Set(name, value)
	}
	return "?" + values.Encode()
}

// Only returns some of the parameters, for a form that keeps them.
func (a address) Only(names ...string) map[string]string {
	some := map[string]string{}
	for _, name := range names {
		if value := url.Values(a).Get(name); value != "" {
			some[name] = value
		}
	}
	return some
}

func short(name unit.Name) string { return strings.TrimSuffix(string(name), ".service") }

// span writes a duration in its largest unit.
func span(d time.Duration) string {
	if d < 10*time.Second {
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return phrase.Age(d)
}

// ago has no seconds, so that a view at rest is seldom sent again.
func ago(t time.Time) string {
	switch d := time.Since(t); {
	case d < time.Minute:
		return "just now"
	case d < 2*time.Minute:
		return "1 min ago"
	default:
		return span(d) + " ago"
	}
}

// textLine is a line of a unit file, a plan or a diff.
type textLine struct{ Kind, Text string }

func linesOf(text string) (lines []textLine) {
	for line := range strings.Lines(output.PrintableLines(strings.ReplaceAll(text, "\t", "    "))) {
		kind := ""
		if bare := strings.TrimSpace(line); bare != "" {
			kind = map[byte]string{'+': "added", '-': "removed", '[': "section", '#': "comment", '@': "comment"}[bare[0]]
		}
		lines = append(lines, textLine{kind, strings.TrimSuffix(line, "\n")})
	}
	return lines
}
