package convert

import (
	"bytes"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/model"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/ingress/declare"
)

var (
	corpusList   = flag.String("corpus", "../../../functional/testdata/corpus/list.txt", "a file that lists compose files beside it, as REPOSITORY/PATH")
	corpusBefore = flag.String("before", "", "another build of clusterctl-compose to compare with")
)

func readText(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestRoutesCorpus converts files offline. A route to the old proxy's own dashboard does not count.
func TestRoutesCorpus(t *testing.T) {
	counts := map[string]int{}
	for line := range strings.Lines(readText(t, *corpusList)) {
		file, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
		t.Run(file, func(t *testing.T) { measureRoutes(t, file, counts) })
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%3d %s", counts[name], name)
	}
	if kept, all := counts["keep all, declared"], counts["files with routes"]; all == 0 || 100*kept < 85*all {
		t.Errorf("%d of %d files keep all routes, want 85 %%", kept, all)
	}
}

func measureRoutes(t *testing.T, file string, counts map[string]int) {
	r := compose.Request{Files: []string{filepath.Join(filepath.Dir(*corpusList), file)}, Name: "corpus"}
	fillVariables(t, r.Files[0])
	results := map[string]*compose.Project{"undeclared": Project(t.Context(), r)}
	if kept, lost := routeDecisions(results["undeclared"]); kept+lost == 0 {
		if strings.Contains(messages(results["undeclared"]), "is not published") {
			counts["files with only a dashboard, not counted"]++
		}
		return
	}
	counts["files with routes"]++
	if *corpusBefore != "" {
		results["before"] = convertBefore(t, r)
		checkUpgrade(t, r, results["before"])
	}
	r.Declared = corpusDeclarations(t, strings.Split(file, "/")[0])
	results["declared"] = Project(t.Context(), r)
	needs := guardsOf(t, r)
	for name, p := range results {
		if _, lost := routeDecisions(p); lost == 0 {
			counts["keep all, "+name]++
		}
		for _, words := range routeLines(p) {
			host, _, _ := strings.Cut(words[0], "/")
			for _, option := range slices.Concat(needs[host], needs[""]) {
				counts["guards checked, "+name]++
				if !slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, option) }) {
					t.Errorf("%s: %s lacks %s", name, words, option)
				}
			}
		}
	}
	if len(results["declared"].Errors) > 0 {
		counts["files with routes that are refused for other keys"]++
	}
	for _, warning := range results["declared"].Warnings {
		if _, why, is := strings.Cut(warning, "is not published: "); is {
			t.Log(why)
		}
	}
}

// fillVariables sets the variables of labels that the author's own .env would have.
func fillVariables(t *testing.T, file string) {
	labels := regexp.MustCompile(`(?m)^.*(traefik\.|caddy|VIRTUAL_HOST).*$`).FindAllString(readText(t, file), -1)
	for _, found := range regexp.MustCompile(`\$\{?([A-Z][A-Z0-9_]*)`).FindAllStringSubmatch(strings.Join(labels, "\n"), -1) {
		switch name := found[1]; {
		case strings.Contains(name, "ENTRYPOINT"):
			t.Setenv(name, "https")
		case regexp.MustCompile(`HOST|DOMAIN|FQDN`).MatchString(name):
			t.Setenv(name, strings.ToLower(strings.ReplaceAll(name, "_", "-"))+".example.org")
		}
	}
}

func corpusDeclarations(t *testing.T, repository string) *declare.List {
	list := &declare.List{Declarations: []declare.Declaration{publishesAlways}}
	for line := range strings.Lines(readText(t, "testdata/corpus-declarations.txt")) {
		if words := strings.Fields(line); len(words) > 2 && words[0] == repository {
			last := len(words) - 1
			list.Declarations = append(list.Declarations, declare.Declaration{Kind: declare.Kind(words[1]), Name: strings.Join(words[2:last], ""), Meaning: words[last]})
		}
	}
	return list
}

func routeDecisions(p *compose.Project) (kept, lost int) {
	for _, d := range p.Plan {
		if d.Kind == "route" {
			kept++
		} else if d.Kind == "no route" && !strings.HasSuffix(d.Text, "that service is left out") {
			lost++
		}
	}
	return kept, lost
}

func routeLines(p *compose.Project) (lines [][]string) {
	for _, u := range p.Units {
		for line := range strings.Lines(string(u.Text)) {
			if value, is := strings.CutPrefix(line, "Route="); is {
				lines = append(lines, strings.Fields(value))
			}
		}
	}
	return lines
}

func convertBefore(t *testing.T, r compose.Request) *compose.Project {
	request, _ := json.Marshal(r)
	cmd, p := exec.CommandContext(t.Context(), *corpusBefore), &compose.Project{}
	cmd.Stdin = bytes.NewReader(request)
	if answer, err := cmd.Output(); err != nil || json.Unmarshal(answer, p) != nil {
		t.Fatalf("%s: %v: %.200s", *corpusBefore, err, answer)
	}
	return p
}

// checkUpgrade applies a deployed project again: the same routes are public.
func checkUpgrade(t *testing.T, r compose.Request, before *compose.Project) {
	r.Deployed.Services = map[string]compose.DeployedService{}
	for _, u := range before.Units {
		r.Deployed.Services[u.Service] = compose.DeployedService{Text: r.Deployed.Services[u.Service].Text + string(u.Text)}
	}
	public := func(p *compose.Project) (routes []string) {
		for _, words := range routeLines(p) {
			if !regexp.MustCompile(` (allow|password|auth)=`).MatchString(strings.Join(words, " ")) {
				routes = append(routes, words[0])
			}
		}
		return routes
	}
	if was, is := public(before), public(Project(t.Context(), r)); !slices.Equal(was, is) {
		t.Errorf("an upgrade changes the public routes from %q to %q", was, is)
	}
}

// guardsOf returns the options that all routes of a host need; those of "" are for all hosts. It
// shares no code with package routes, and errs on the strict side: it ignores paths and priorities,
// and for a name that it doesn't know, it asks for an option that no route has.
func guardsOf(t *testing.T, r compose.Request) map[string][]string {
	m, err := model.Load(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, s := range m.Services {
		labels := maps.Collect(maps.All(s.Labels))
		if s.Deploy != nil {
			maps.Copy(labels, s.Deploy.Labels)
		}
		for key, value := range labels {
			lines = append(lines, strings.ToLower(key+"="+value))
		}
	}
	o, needs := guardOracle{strings.Join(lines, "\n"), r.Declared}, map[string][]string{}
	for _, found := range o.find(`(traefik\.http\.routers\.[^.]+\.)(middlewares|entrypoints|tls\.options)=(.*)`) {
		hosts := []string{""}
		for _, rule := range o.find(regexp.QuoteMeta(found[1]) + `rule=(.*host\(.*)`) {
			hosts = regexp.MustCompile(`[\w-]+(\.[\w-]+)+`).FindAllString(rule[1], -1)
		}
		for _, host := range hosts {
			needs[host] = append(needs[host], o.options(found[3], 0)...)
		}
	}
	for pattern, option := range guardWords {
		if o.find(`(caddy|traefik\.frontend|traefik\.\S+\.rule=).*(`+pattern+`).*`) != nil {
			needs[""] = append(needs[""], option)
		}
	}
	for _, found := range o.find(`caddy\S*import(?:_\d+)?=(.*)`) {
		needs[""] = append(needs[""], o.options(found[1], 0)...)
	}
	return needs
}

var guardWords = map[string]string{`allowlist|whitelist|remote_ip|client_?ip`: "allow=", `basic_?auth|auth\.basic`: "password=", `forward_?auth`: "auth="}

type guardOracle struct {
	labels   string
	declared *declare.List
}

func (o guardOracle) find(line string) [][]string {
	return regexp.MustCompile(`(?m)^`+line+`$`).FindAllStringSubmatch(o.labels, -1)
}

func (o guardOracle) options(names string, depth int) (options []string) {
	for name := range strings.SplitSeq(strings.NewReplacer(" ", "", "@docker", "", "@swarm", "").Replace(names), ",") {
		defined := o.find(`traefik\.http\.middlewares\.` + regexp.QuoteMeta(name) + `\.(\w+)[^=]*=(.*)`)
		i := slices.IndexFunc(o.declared.Declarations, func(d declare.Declaration) bool { return d.Name == name })
		switch {
		case defined != nil && defined[0][1] == "chain" && depth < 5:
			options = append(options, o.options(defined[0][2], depth+1)...)
		case defined != nil:
			options = append(options, optionOfKind(defined[0][1]))
		case i >= 0:
			options = append(options, o.declared.Declarations[i].Meaning)
		case !slices.Contains([]string{"web", "http", "websecure", "https"}, name):
			options = append(options, "what "+name+" does")
		}
	}
	return slices.DeleteFunc(options, func(option string) bool { return option == declare.Harmless })
}

func optionOfKind(kind string) string {
	for pattern, option := range guardWords {
		if regexp.MustCompile(pattern).MatchString(kind) {
			return option
		}
	}
	if slices.Contains([]string{"redirectscheme", "compress", "headers"}, kind) {
		return declare.Harmless
	}
	return "what " + kind + " does"
}
