package grantcmd

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// addPolicyFlags adds the flags that are the same for grant and grant remove.
func addPolicyFlags(cmd *cobra.Command, p *appcalls.Policy) {
	flags := cmd.Flags()
	flags.BoolVar(&p.Isolated, "isolate", false, "refuse what would let its deployers reach beyond the application")
	flags.BoolVar(&p.NoControlMachines, "no-control-machines", false, "keep its units off control machines")
	flags.BoolVar(&p.MayUnprotect, "may-unprotect", false, "let its deployers end or reduce copies, backups and access rules")
	flags.StringArrayVar(&p.RunImages, "run-image", nil, "allow the private images that match this `pattern`, as in 'registry.example/shop/*'; may be repeated")
	flags.StringArrayVar(&p.BackupSecrets, "backup", nil, "allow Backup= to the repository in this `secret`, which deployers can't read; may be repeated")
	flags.StringArrayVar(&p.ExternalVolumes, "external-volume", nil,
		"allow mounting this `volume` as an external one, which other applications may mount too; may be repeated")
	flags.StringArrayVar(&p.RouteOptions, "route-option", nil, "allow this `option` in Route=: password=SECRET, auth=URL or confirm-with=VOLUME; may be repeated")
	flags.StringArrayVar(&p.Guards, "guard", nil, "require the access rules of this `route`, as in 'example.org/admin password=admins'; may be repeated")
	if cmd.Name() == "remove" {
		for _, name := range []string{
			"isolate", "no-control-machines", "may-unprotect",
			"run-image", "backup", "external-volume", "route-option", "guard",
		} {
			flags.Lookup(name).Usage = "no longer " + flags.Lookup(name).Usage
		}
	}
}

func addLimitFlags(cmd *cobra.Command, p *appcalls.Policy) {
	flags := cmd.Flags()
	flags.Func("copies", "allow Copies= up to this `number`", readCount(&p.Copies))
	flags.Func("units", "limit for the `number` of its units", readCount(&p.Units))
	flags.Func("records", "limit for the `size` of its units, files, secrets and history, such as 64M", readSize(&p.RecordBytes))
	flags.Func("images", "limit for the `size` of its pushed images, such as 20G", readSize(&p.ImageBytes))
}

func addLimitRemovalFlags(cmd *cobra.Command, p *appcalls.Policy) {
	flags := cmd.Flags()
	flags.BoolFunc("copies", "no longer allow Copies=", readSwitch(&p.Copies))
	flags.BoolFunc("units", "remove the limit for units", readSwitch(&p.Units))
	flags.BoolFunc("records", "remove the limit for records", readSwitch(&p.RecordBytes))
	flags.BoolFunc("images", "remove the limit for pushed images", readSwitch(&p.ImageBytes))
}

func readCount[T uint32 | uint64](to *T) func(string) error {
	return func(text string) error {
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil || n == 0 {
			return errors.New("give a number above 0, or use grant remove")
		}
		*to = T(n)
		return nil
	}
}

func readSize(to *uint64) func(string) error {
	return func(text string) error {
		n, ok := unit.ParseBytes(text)
		if !ok {
			return errors.New("give a size such as 64M or 20G, or use grant remove")
		}
		*to = n
		return nil
	}
}

func readSwitch[T uint32 | uint64](to *T) func(string) error {
	return func(text string) error {
		if text != "true" {
			return errors.New("it takes no value")
		}
		*to = 1
		return nil
	}
}

func policyColumns() []output.Column[appcalls.Grant] {
	yes := map[bool]string{true: "yes"}
	count := func(n uint64) string { return strconv.FormatUint(n, 10) }
	used := func(g appcalls.Grant) *appcalls.GrantUsage { return cmp.Or(g.Used, &appcalls.GrantUsage{}) }
	return []output.Column[appcalls.Grant]{
		{Name: "isolate", Cell: func(g appcalls.Grant) string { return yes[g.Isolated] }},
		{Name: "no-control-machines", Cell: func(g appcalls.Grant) string { return yes[g.NoControlMachines] }},
		{Name: "copies", Cell: func(g appcalls.Grant) string { return share(0, uint64(g.Copies), count) }},
		{Name: "backup", Cell: func(g appcalls.Grant) string { return strings.Join(g.BackupSecrets, ",") }},
		{Name: "may-unprotect", Cell: func(g appcalls.Grant) string { return yes[g.MayUnprotect] }},
		{Name: "units", Cell: func(g appcalls.Grant) string { return share(used(g).Units, g.Units, count) }},
		{Name: "records", Cell: func(g appcalls.Grant) string {
			return share(used(g).RecordBytes, g.RecordBytes,
				phrase.Size)
		}},
		{Name: "images", Cell: func(g appcalls.Grant) string { return share(used(g).ImageBytes, g.ImageBytes, phrase.Size) }},
		{Name: "run-images", Cell: func(g appcalls.Grant) string { return strings.Join(g.RunImages, " ") }},
		{Name: "route-options", Cell: func(g appcalls.Grant) string { return strings.Join(g.RouteOptions, " ") }},
		{Name: "guards", Cell: func(g appcalls.Grant) string { return strings.Join(g.Guards, ", ") }},
		{Name: "external-volumes", Cell: func(g appcalls.Grant) string { return strings.Join(g.ExternalVolumes, ",") }},
	}
}

// share writes a limit with what is used of it. Either may be 0.
func share(used, limit uint64, text func(uint64) string) string {
	switch {
	case used == 0 && limit == 0:
		return ""
	case used == 0:
		return "up to " + text(limit)
	case limit == 0:
		return text(used) + ", no limit"
	}
	return text(used) + " of " + text(limit)
}

// policyFields are the columns in which some row has a value.
func policyFields(rows []appcalls.Grant) (names []string) {
	for _, c := range policyColumns() {
		if slices.ContainsFunc(rows, func(g appcalls.Grant) bool { return c.Cell(g) != "" }) {
			names = append(names, c.Name)
		}
	}
	return names
}
