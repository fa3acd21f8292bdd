package manual

import (
	"embed"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cpuguy83/go-md2man/v2/md2man"

	"github.com/clusterd/clusterd/unit/lazy"
)

// Pages are the manual, a file for each topic, as it is read on the web, too.
//
//go:embed pages/*.md
var pages embed.FS

// topics are the pages, in the order in which somebody new needs them.
var topics = []string{
	"first-cluster", "concepts", "moving", "compose", "compose-commands", "compose-storage", "compose-health", "compose-jobs", "labels", "units", "quadlet", "keys",
	"containers", "flags", "container-units", "images", "own-images", "signatures", "mounts", "bridges", "health", "isolation",
	"programs", "directories", "releases", "environments", "updates", "protection", "quorum",
	"applications",
	"networks", "naming", "routing", "tcp", "https", "cdn", "guards", "floating", "inside", "proxy",
	"data", "copies", "confirm", "snapshots", "backups", "recovery", "volume-operations", "space", "timers", "fencing",
	"adding", "by-hand", "machines", "systems", "firewalls", "rented", "packages", "upgrade", "failures", "troubleshooting", "logging", "browser", "monitoring", "notifications",
	"command-line", "scripts", "strict",
	"access", "web-team", "deployers", "confinement", "grants", "certificates", "rotation", "security", "registry",
	"api", "limits", "figures", "architecture", "code",
}

// formerTopics are the released names of pages that were renamed. They are not listed, but
// help and man still show the page.
var formerTopics = []string{"night"}

// TopicFor returns the topic that covers a word which is not a topic's name; empty: none.
func TopicFor(word string) string {
	switch word {
	case "install":
		return "first-cluster"
	case "glossary":
		return "concepts"
	case "package", "deb", "rpm", "uninstall", "purge":
		return "packages"
	case "fleet", "docker", "nomad", "kubernetes":
		return "moving"
	case "ui", "dashboard":
		return "browser"
	case "podman":
		return "quadlet"
	case "nsrun":
		return "containers"
	case "network", "overlay", "wireguard", "tunnel":
		return "networks"
	case "route", "proxy", "website":
		return "routing"
	case "bridge", "ports", "pods":
		return "bridges"
	case "firewall", "ufw", "nftables", "firewalld":
		return "firewalls"
	case "apply", "files", "secret", "secrets":
		return "directories"
	case "staging", "git", "gitops":
		return "environments"
	case "rollback":
		return "updates"
	case "names", "dns", "load-balancing":
		return "naming"
	case "volume", "volumes", "backup":
		return "data"
	case "sizing", "performance", "ssd", "wear":
		return "figures"
	case "replication", "standby":
		return "copies"
	case "timer", "cron":
		return "timers"
	case "machine":
		return "machines"
	case "night":
		return "troubleshooting"
	case "audit", "journal-upload":
		return "logging"
	case "prometheus", "metrics":
		return "monitoring"
	case "notify", "alerts", "ntfy", "slack", "discord":
		return "notifications"
	case "openapi", "compatibility":
		return "api"
	case "certificate", "tls", "pki":
		return "certificates"
	case "acme", "letsencrypt":
		return "https"
	case "deployer", "ci":
		return "deployers"
	case "etcd":
		return "registry"
	}
	return ""
}

// Names returns the names of all topics.
func Names() []string { return slices.Clone(topics) }

// Completions returns the topics that begin with a text, each with its title after a tab.
func Completions(begun string) []string {
	var all []string
	for _, name := range topics {
		if strings.HasPrefix(name, begun) {
			all = append(all, name+"\t"+title(name))
		}
	}
	return all
}

// Topics lists the pages with their titles.
func Topics() string {
	var list strings.Builder
	for _, name := range topics {
		fmt.Fprintf(&list, "  %-15s %s\n", name, title(name))
	}
	return list.String()
}

// title is a page's first line. Every run of clusterctl lists the titles, so the rest of
// the page isn't read.
func title(name string) string {
	f, err := pages.Open("pages/" + name + ".md")
	if err != nil {
		return ""
	}
	defer f.Close()
	first := make([]byte, 200)
	n, _ := io.ReadFull(f, first) // a page may be shorter
	line, _, _ := strings.Cut(string(first[:n]), "\n")
	return strings.TrimPrefix(line, "# ")
}

// Show prints a page for a terminal; false: there is none of that name.
func Show(w io.Writer, name string) (found bool, err error) {
	text := page(name)
	if text == "" {
		return false, nil
	}
	_, err = io.WriteString(w, plain(text))
	return true, err
}

// page is a page's text without its comments; empty: there is none of that name.
func page(name string) string {
	text, err := pages.ReadFile("pages/" + name + ".md")
	if err != nil {
		return ""
	}
	return comments().ReplaceAllString(string(text), "")
}

var (
	// comments are for the test that types a page's commands. A browser doesn't show them either.
	comments = lazy.Regexp(`(?m)(^<!--.*-->\n)+\n?`)

	link  = lazy.Regexp(`\[([^]]+)\]\(([^)]+)\)`)
	table = lazy.Regexp(`(?m)(^\|.*\n)+`)
	own   = lazy.Regexp(`^([a-z-]+)\.md(#.*)?$`)
)

// unlinked replaces each link to another page by the command that shows it.
func unlinked(text string) string {
	return link().ReplaceAllStringFunc(text, func(l string) string {
		parts := link().FindStringSubmatch(l)
		if to := own().FindStringSubmatch(parts[2]); to != nil {
			return fmt.Sprintf("%s (clusterctl help %s)", parts[1], to[1])
		}
		return parts[1]
	})
}

// manualPage is a page in the form of man, in section 7.
func manualPage(name string) []byte {
	_, text, _ := strings.Cut(unlinked(page(name)), "\n")
	head := fmt.Sprintf("%% clusterd-%s 7 \"\" clusterd clusterd\n\n# NAME\nclusterd-%[1]s - %s\n\n# DESCRIPTION\n", name, title(name))
	return md2man.Render([]byte(head + table().ReplaceAllStringFunc(text, listed)))
}

// listed turns a table into a list with an entry for each row. man doesn't fit the columns
// of a table to the terminal.
func listed(table string) string {
	var list strings.Builder
	lines := strings.Split(strings.TrimSpace(table), "\n")
	titles := cells(lines[0])
	for _, line := range lines[min(2, len(lines)):] {
		row := cells(line)
		fmt.Fprintf(&list, "%s\n: %s\n\n", row[0], strings.Join(labelled(titles, row), " · "))
	}
	return list.String()
}
