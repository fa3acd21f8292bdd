package manual

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/run"
)

const flagsBegin = `# nsrun run flag reference

This page lists how nsrun handles each flag of a ` + "`docker run` or `podman run`" + ` command. For an introduction, see [containers](containers.md).

To convert a command line to a unit:

    $ clusterctl convert -- docker run --name web --restart always -m 64m -p 8080:80 busybox httpd -f
    …
    [Container]
    Image=busybox
    ContainerName=web
    Exec=httpd -f
    PublishPort=8080:80
    [Service]
    Restart=always
    RestartSec=5
    MemoryMax=64M

For an unsupported flag, the error names the alternative:

    $ clusterctl convert -- docker run --privileged busybox || echo exit code $?
    clusterctl: convert: --privileged: there are no privileged containers; name what it needs: --cap-add, --device, --volume, --userns=host
    exit code 2
`

const flagsEnd = `
## What can go wrong

- **A flag is not on this page.** nsrun does not know the flag, and rejects the command. ` + "`clusterctl verify`" + ` detects this before a unit starts.
`

// TestEveryFlag keeps the page equal to the table by which nsrun and units are read.
func TestEveryFlag(t *testing.T) {
	checkGenerated(t, "nsrun-flags", flagsBegin+describedFlags()+flagsEnd)
}

func describedFlags() string {
	var taken, refused strings.Builder
	var unlisted, reasons []string
	refusedFor := map[string][]string{}
	for _, f := range run.Flags {
		name := "`--" + f.Name + "`"
		if f.Short != 0 {
			name += fmt.Sprintf(" `-%c`", f.Short)
		}
		if f.Also != "" {
			name += " `--" + f.Also + "`"
		}
		switch {
		case f.Why != "":
			why := suggest.Fix(f.Why, f.Fix).Error()
			if refusedFor[why] == nil {
				reasons = append(reasons, why)
			}
			refusedFor[why] = append(refusedFor[why], name)
		case f.About == "":
			unlisted = append(unlisted, name)
		default:
			key := ""
			if k := cmp.Or(f.Key, f.Setting); k == "Limit" { // the beginning of LimitNOFILE and others
				key = "`Ulimit=`"
			} else if k != "" {
				key = "`" + k + "=`"
			}
			fmt.Fprintf(&taken, "| %s | %s | %s |\n", name, cell(f.About), key)
		}
	}
	for _, why := range reasons {
		fmt.Fprintf(&refused, "| %s | %s |\n", strings.Join(refusedFor[why], " "), cell(why))
	}
	return "\n## Supported flags\n\n| Flag | Effect | In a unit |\n|---|---|---|\n" + taken.String() +
		"\nThese flags are also accepted, some only with values that have no effect: " + strings.Join(unlisted, " ") + "\n" +
		"\n## Flags that are unit settings, or not supported\n\n| Flag | Alternative |\n|---|---|\n" + refused.String()
}

// cell is a text that can stand in a table.
func cell(text string) string { return strings.ReplaceAll(text, "|", " or ") }
