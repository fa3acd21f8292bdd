//go:build linux

package doctor

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/suggest"
)

// featuresOfTable reads the table of nsrun info. Older release: it prints nothing else.
func featuresOfTable(table string) (all []feature) {
	_, rows, _ := strings.Cut(table, "TRIED OUT")
	for line := range strings.Lines(rows) {
		cells := slices.DeleteFunc(strings.Split(strings.TrimSpace(line), "  "), func(s string) bool { return strings.TrimSpace(s) == "" })
		cells = append(cells, "", "", "")
		f := feature{Name: strings.TrimSpace(cells[0]), Works: strings.TrimSpace(cells[1]) != "no", Note: strings.TrimSpace(cells[2])}
		f.Optional = slices.ContainsFunc([]string{"close_range", "AT_EXECVE_CHECK", "layers by descriptor"}, func(name string) bool { return strings.Contains(f.Name, name) })
		if f.Name == "journal" {
			f.Fix = "systemctl start systemd-journald"
		} else if strings.Contains(f.Note, "no space left on device") {
			f.Fix = "free space on the disk"
		}
		all = append(all, f)
	}
	return all
}

// troubleOfWords reads clusterd's status line. Older release: it saves no trouble. Nor is
// the file found if RunDir= is changed.
func troubleOfWords(status string) []Finding {
	if _, why, down := strings.Cut(status, registry.StatusMemberDown); down {
		return []Finding{MemberDown(why)}
	}
	if is, fix, _ := strings.Cut(status, "; "); strings.HasPrefix(is, registry.StatusClone) {
		return []Finding{Clone(is, fix)}
	}
	return nil
}

// warningsOfLines reads the output of nsrun-network firewall. Older release: it ignores --json.
func warningsOfLines(text string) (all []suggest.Error) {
	for line := range strings.Lines(text) {
		what, fix, _ := strings.Cut(strings.TrimSpace(line), "; ")
		all = append(all, suggest.Error{What: what, Fix: fix})
	}
	return all
}
