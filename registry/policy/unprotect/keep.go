package unprotect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// keptHeader begins the section that [Keep] adds to a text.
const keptHeader = "\n# A rollback has kept these protections.\n[X-Cluster]\n"

// kept is one protection that an earlier text lacks.
type kept struct {
	lines    []string // of [X-Cluster]
	names    []string // for people
	subjects []string // that consent names to do without it
}

// Keep returns the text for a rollback: the earlier one, with the access rules, confirm=, Copies= and Backup=
// of the present one, and no lower DataMax=. It leaves out the routes and volumes that are named.
// If nothing is kept, the text is the earlier one. If the two differ in nothing else, it is the present one.
//
// A protection that would make the earlier text invalid is left out, and so remains a loss for [Judge].
func Keep(name unit.Name, present, earlier []byte, named api.Subjects) api.KeptProtection {
	result := api.KeptProtection{File: earlier}
	own, files := bundle.Cut(earlier)
	today, err := unit.Parse(string(name), present)
	if err != nil {
		return result
	}
	then, err := unit.Parse(string(name), own)
	if err != nil {
		return result
	}
	now := settingsOf(today)
	old := settingsOf(then)
	section := keptHeader
	limit := keepLimit(now, old, limitOf(name, today), limitOf(name, then))
	all := []kept{keepCopies(now, old), keepBackups(now, old), limit}
	volumes := volumesOf(name, present)
	for i := range all {
		all[i].subjects = volumes
	}
	if slices.ContainsFunc(volumes, named.Has) {
		all = nil
	}
	for _, k := range append(all, keepRoutes(name, now, old, named)) {
		if len(k.lines) == 0 {
			continue
		}
		longer := section + strings.Join(k.lines, "\n") + "\n"
		candidate := bundle.Append(slices.Concat(own, []byte(longer)), files)
		if !isValid(name, candidate) {
			continue
		}
		section = longer
		result.File = candidate
		result.Keeps = append(result.Keeps, k.names...)
		for _, subject := range k.subjects {
			result.Subjects = result.Subjects.With(subject)
		}
	}
	if len(result.Keeps) > 0 && slices.Equal(meaningOf(name, result.File), meaningOf(name, present)) {
		result.File = present
	}
	return result
}

// volumesOf returns the volumes to which a unit's Copies=, Backup= and DataMax= apply.
func volumesOf(name unit.Name, text []byte) []string {
	f := deploy.NewFile(name, "", text).Runs()
	return slices.Concat(f.Volumes(name), unit.StorageOf(f, name).OwnStateVolumes())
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
func keepRoutes(name unit.Name, now, old settings, named api.Subjects) (k kept) {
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
		var added []string
		subject := r.subject(name)
		if !named.Has(subject) {
			added = r.lacks(serving(present, r))
		}
		if len(added) > 0 {
			k.names = append(k.names, strings.Join(added, " ")+" of "+r.name())
			k.subjects = append(k.subjects, subject)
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
// the result admits no caller whom the other refuses; see [route.Guards.And].
func (r writtenRoute) lacks(other writtenRoute) (words []string) {
	if r.option("redirect") != "" {
		return nil
	}
	if allow := commonAllow(r, other); allow != r.option("allow") {
		words = append(words, "allow="+allow)
	}
	for _, names := range [][]string{{"password"}, {"auth", "auth-headers", "auth-signin"}} {
		if r.option(names[0]) != other.option(names[0]) {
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

// commonAllow returns the value of allow= that admits only the networks which both routes admit. It is
// that of r as it is written, if the other takes none away.
func commonAllow(r, other writtenRoute) string {
	own, ownErr := route.ParseOptions(r.words("allow"))
	newer, newerErr := route.ParseOptions(other.words("allow"))
	if r.option("allow") == "" || ownErr != nil || newerErr != nil { // it has a specifier
		return cmp.Or(other.option("allow"), r.option("allow"))
	}
	if both := own.Guards.And(newer.Guards).String(); both != own.Guards.String() {
		return strings.TrimPrefix(both, "allow=")
	}
	return r.option("allow")
}

// with returns the route with these options, in place of its own of the same names.
func (r writtenRoute) with(words []string) writtenRoute {
	added := writtenRoute{options: words}
	isReplaced := func(word string) bool {
		name, _, _ := strings.Cut(word, "=")
		return added.option(name) != "" || added.option("auth") != "" && strings.HasPrefix(name, "auth-")
	}
	r.options = append(slices.DeleteFunc(slices.Clone(r.options), isReplaced), words...)
	return r
}
