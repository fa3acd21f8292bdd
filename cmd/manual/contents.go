package manual

import (
	"fmt"
	"slices"
	"strings"
)

// part is a folder of the manual.
type part struct {
	folder, title string
	// topics are the names of its pages, in the order in which somebody new needs them.
	topics []string
}

var (
	// userParts are what clusterctl lists and searches.
	userParts = []part{
		{"start", "Start", []string{"install", "first-unit", "first-cluster", "concepts", "faq", "non-goals"}},
		{"deploy", "Deploy", []string{
			"compose", "quadlet", "programs", "postgres", "placement", "secrets", "own-images", "updates", "ci",
			"staging", "previews", "jobs", "domains", "authentication", "volumes", "nfs", "migration", "fleet",
		}},
		{"operate", "Operate", []string{
			"checklist", "daily", "machines", "by-hand", "vpn", "cdn", "firewalls", "backups", "recovery",
			"monitoring", "users", "upgrade", "troubleshooting",
		}},
		{"reference", "Reference", []string{
			"cluster-keys", "units", "timers", "sets", "rollouts", "releases", "health",
			"compose-files", "labels", "containers", "quadlet-keys", "nsrun-flags", "images",
			"networks", "naming", "ports", "floating", "routing", "proxy", "https",
			"storage", "replication", "confirm", "snapshots", "fencing", "tested-apps",
			"security", "grants", "dashboard",
			"settings", "membership", "cluster-store", "failures", "systems", "versions", "changelog",
			"metrics", "logging", "problems", "notifications", "scripts", "api", "limits",
		}},
	}

	// contributorPart is shown only by the names of its pages.
	contributorPart = part{"contributing", "For contributors", []string{"architecture", "code", "testing", "benchmarks"}}
)

func allParts() []part { return append(slices.Clone(userParts), contributorPart) }

func topicsOf(parts []part) []string {
	var names []string
	for _, p := range parts {
		names = append(names, p.topics...)
	}
	return names
}

// Names returns the names of the topics for users.
func Names() []string { return topicsOf(userParts) }

// Path returns a topic's file below the directory pages; empty: there is no such topic.
func Path(topic string) string {
	for _, p := range allParts() {
		if slices.Contains(p.topics, topic) {
			return p.folder + "/" + topic + ".md"
		}
	}
	return ""
}

// Completions returns the topics that begin with a text, each with its title after a tab.
func Completions(begun string) []string {
	var all []string
	for _, name := range Names() {
		if strings.HasPrefix(name, begun) {
			all = append(all, name+"\t"+title(name))
		}
	}
	return all
}

// Topics lists the pages for users with their titles, part by part.
func Topics() string {
	var sections []string
	for _, p := range userParts {
		section := p.title + ":\n"
		for _, name := range p.topics {
			section += fmt.Sprintf("  %-15s %s\n", name, title(name))
		}
		sections = append(sections, section)
	}
	return strings.Join(sections, "\n")
}
