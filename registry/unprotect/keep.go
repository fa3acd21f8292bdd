package unprotect

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// keptHeader begins the section that [Keep] adds to a text.
const keptHeader = "\n# A rollback has kept these protections.\n[X-Cluster]\n"

// kept is one protection that an earlier text lacks.
type kept struct {
	lines []string // of [X-Cluster]
	names []string // for people
}

// Keep returns the text for a rollback: the earlier one, with the guards, confirm=, Copies= and Backup=
// of the present one, and no lower DataMax=. keeps names what was added; without any, the text is the
// earlier one. If the two differ in nothing else, it is the present one.
//
// A protection that would make the earlier text invalid is left out, and so remains a loss for [Judge].
func Keep(name unit.Name, present, earlier []byte) (text []byte, keeps []string) {
	own, files := bundle.Cut(earlier)
	today, err := unit.Parse(string(name), present)
	if err != nil {
		return earlier, nil
	}
	then, err := unit.Parse(string(name), own)
	if err != nil {
		return earlier, nil
	}
	now := settingsOf(today)
	old := settingsOf(then)
	text = earlier
	section := keptHeader
	limit := keepLimit(now, old, limitOf(name, today), limitOf(name, then))
	for _, k := range []kept{keepCopies(now, old), keepBackups(now, old), limit, keepRoutes(now, old)} {
		if len(k.lines) == 0 {
			continue
		}
		longer := section + strings.Join(k.lines, "\n") + "\n"
		candidate := bundle.Append(slices.Concat(own, []byte(longer)), files)
		if !isValid(name, candidate) {
			continue
		}
		section = longer
		text = candidate
		keeps = append(keeps, k.names...)
	}
	if len(keeps) > 0 && slices.Equal(meaningOf(name, text), meaningOf(name, present)) {
		return present, keeps
	}
	return text, keeps
}

func isValid(name unit.Name, text []byte) bool {
	if _, err := unit.Parse(string(name), text); err != nil {
		return false
	}
	_, err := deploy.NewFile(name, "", text).Runs().Options(name)
	return err == nil
}

// meaningOf is equal for valid texts that differ only in how [X-Cluster] is written, or in comments.
func meaningOf(name unit.Name, text []byte) (lines []string) {
	f, _ := unit.Parse(string(name), text)
	f.Each(func(section, key string, v unit.Value) {
		if !isClusterSection(section) {
			lines = append(lines, fmt.Sprintf("[%s] %s=%s", section, key, v.Text))
		}
	})
	values := settingsOf(f).inForce
	var routes []string
	for _, r := range writtenRoutes(values["Route"]) {
		slices.Sort(r.options)
		routes = append(routes, r.String())
	}
	slices.Sort(routes)
	values["Route"] = routes
	for _, key := range slices.Sorted(maps.Keys(values)) {
		lines = append(lines, fmt.Sprintf("%s=%q", key, values[key]))
	}
	_, files := bundle.Cut(text)
	return append(lines, string(bundle.Append(nil, files)))
}

// take gives keys their present values.
func (k *kept) take(now, old settings, keys ...string) {
	for _, key := range keys {
		if slices.Equal(now.inForce[key], old.inForce[key]) {
			continue
		}
		if len(old.inForce[key]) > 0 {
			k.lines = append(k.lines, key+"=")
		}
		for _, value := range now.inForce[key] {
			k.lines = append(k.lines, key+"="+value)
		}
	}
}

func keepCopies(now, old settings) (k kept) {
	wanted, _ := strconv.Atoi(now.last("Copies")) // 0 without the key
	had, _ := strconv.Atoi(old.last("Copies"))
	if wanted <= max(had, 1) {
		return k
	}
	k.take(now, old, "Copies")
	if had <= 1 { // these keys say when the new standby may take over
		k.take(now, old, "MaxLoss", "Fencing")
	}
	k.names = []string{"Copies=" + now.last("Copies")}
	return k
}

func keepBackups(now, old settings) (k kept) {
	asksNone := func(s settings) bool { return s.last("Backup") == "" || s.last("Backup") == unit.NoBackup }
	switch {
	case asksNone(now):
	case asksNone(old):
		k.take(now, old, "Backup", "BackupSecret", "BackupKeep")
		k.names = []string{"Backup=" + now.last("Backup")}
	case keepsFewer(old.last("BackupKeep"), now.last("BackupKeep")):
		k.take(now, old, "BackupKeep")
		k.names = []string{"the backups that BackupKeep=" + old.last("BackupKeep") + " would delete"}
	}
	return k
}

// keepLimit never lowers DataMax=: the data may have outgrown the earlier limit, and all writes would fail.
// A higher limit harms no data, so it returns. The limits are in bytes; 0 is none.
func keepLimit(now, old settings, present, earlier int64) (k kept) {
	switch {
	case earlier == 0, present != 0 && present <= earlier:
		return k
	case present == 0:
		k.names = []string{"its data without DataMax=" + old.last("DataMax")}
	default:
		k.names = []string{"DataMax=" + now.last("DataMax")}
	}
	k.take(now, old, "DataMax")
	return k
}

func limitOf(name unit.Name, f *unit.File) int64 {
	options, _ := f.Options(name) // they were checked
	return options.DataMax()
}

// keepsFewer compares two values of BackupKeep=. An empty one keeps all backups.
func keepsFewer(value, other string) bool {
	if value == "" || other == "" {
		return value != ""
	}
	a, _ := unit.ParseBackupKeep(value) // both were checked
	b, _ := unit.ParseBackupKeep(other)
	return a.Daily < b.Daily || a.Weekly < b.Weekly || a.Monthly < b.Monthly
}

// keepRoutes gives each earlier route the protections that its requests have now. A protected path
// that the earlier text lacks stays, with the options of the route that would otherwise serve it.
func keepRoutes(now, old settings) (k kept) {
	present := writtenRoutes(now.inForce["Route"])
	earlier := writtenRoutes(old.inForce["Route"])
	routes := slices.Clone(earlier)
	for _, r := range present {
		if server := serving(earlier, r); server.host != "" && server.path != r.path {
			routes = append(routes, writtenRoute{r.host, r.path, server.options})
		}
	}
	lines := []string{"Route="}
	for i, r := range routes {
		added := r.lacks(serving(present, r))
		if len(added) > 0 {
			k.names = append(k.names, strings.Join(added, " ")+" of "+r.name())
		}
		if len(added) > 0 || i < len(earlier) {
			lines = append(lines, "Route="+r.with(added).String())
		}
	}
	if len(k.names) > 0 {
		k.lines = lines
	}
	return k
}

// lacks returns the options by which another route is better protected. As in an automatic rollback,
// a guard that only had another value gets that back: the new value may be the mistake.
func (r writtenRoute) lacks(other writtenRoute) (words []string) {
	if r.option("redirect") != "" {
		return nil
	}
	for _, names := range [][]string{{"allow"}, {"password"}, {"auth", "auth-headers", "auth-signin"}} {
		if r.option(names[0]) == "" {
			words = append(words, other.words(names...)...)
		}
	}
	strictness := []string{"replicated", "always"}
	wanted := slices.Index(strictness, other.option("confirm"))
	had := slices.Index(strictness, r.option("confirm"))
	if wanted > had {
		words = append(words, other.words("confirm")...)
	}
	if wanted >= 0 && had < 0 { // without these exceptions, the routes might be refused
		words = append(words, other.words("confirm-except")...)
	}
	for _, name := range []string{"confirm-get", "confirm-with"} {
		if r.option(name) == "" {
			words = append(words, other.words(name)...)
		}
	}
	return words
}

// with returns the route with these options, in place of its own of the same names.
func (r writtenRoute) with(words []string) writtenRoute {
	added := writtenRoute{options: words}
	isReplaced := func(word string) bool {
		name, _, _ := strings.Cut(word, "=")
		return added.option(name) != ""
	}
	r.options = append(slices.DeleteFunc(slices.Clone(r.options), isReplaced), words...)
	return r
}
