package protection

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

type records map[string][]byte

func (r records) Get(key string) (registry.Record, bool) {
	value, found := r[key]
	return registry.Record{Key: key, Value: value}, found
}

func (r records) Range(within registry.Range) iter.Seq[registry.Record] {
	var all []registry.Record
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if within.Contains(key) {
			all = append(all, registry.Record{Key: key, Value: r[key]})
		}
	}
	return slices.Values(all)
}

var releases = map[string]*registry.Machine{
	"0.2":      {Facts: map[string]string{registry.FactArch: "amd64"}},
	"0.2 lies": {Metadata: map[string]string{registry.FactSetNames: "yes", registry.FactOneOffs: "yes"}},
	"0.3":      {Facts: map[string]string{registry.FactSetNames: "yes"}},
	"0.4":      {Facts: map[string]string{registry.FactSetNames: "yes", registry.FactOneOffs: "yes"}},
}

func TestWhichUnitsNeedASignature(t *testing.T) {
	rules := Rules{{Pattern: "r.example/shop/*"}, {Pattern: "r.example/ci/*", Signer: run.Signer{IdentityPattern: "*@example.org"}}}
	unknown := feature.Signatures | feature.IdentityPatterns
	for _, tt := range []struct {
		about, text string
		want        feature.Set
	}{
		{"no container", "[Service]\nExecStart=/bin/run pull\n", 0},
		{"another image", "[Container]\nImage=busybox\n", 0},
		{"another image at each start", "[Container]\nImage=busybox\nPull=always\n", 0},
		{"another image in commands", "[Service]\nExecStartPre=docker pull busybox\nExecStart=docker run busybox\nExecStop=docker stop x\n", 0},
		{"a volume", "[Volume]\n", 0},
		{"a mount that is no image", "[Container]\nImage=busybox\nMount=type=bind,source=%t/x,target=/x\n", 0},
		{"a container", "[Container]\nImage=r.example/shop/web:1\n", feature.Signatures},
		{"by digest", "[Container]\nImage=r.example/shop/web@sha256:" + strings.Repeat("0", 64) + "\n", feature.Signatures},
		{"that is never pulled", "[Container]\nImage=r.example/shop/web\nPull=never\n", feature.Signatures},
		{"by the instance's name", "[Container]\nImage=r.example/%i/web\n", feature.Signatures},
		{"mounted", "[Container]\nImage=busybox\nMount=type=image,source=r.example/shop/data,target=/x\n",
			feature.Signatures},
		{"mounted and never pulled",
			"[Container]\nImage=busybox\nPull=never\nMount=type=image,source=r.example/shop/data,target=/x\n",
			feature.Signatures},
		{"an image file", "[Image]\nImage=r.example/shop/web\n", feature.Signatures},
		{"a command", "[Service]\nExecStart=/usr/bin/docker run --rm -e A=b r.example/shop/web serve\n", feature.Signatures},
		{"a command before the start", "[Service]\nExecStartPre=nsrun run r.example/shop/web\nExecStart=/bin/true\n", feature.Signatures},
		{"a pattern of signers", "[Container]\nImage=r.example/ci/web\n", feature.Signatures | feature.IdentityPatterns},
		{"a command at the stop", "[Service]\nExecStart=/bin/true\nExecStopPost=nsrun run r.example/shop/web\n", unknown},
		{"a variable", "[Service]\nExecStart=docker run ${IMAGE}\n", unknown},
		{"a shell", "[Service]\nExecStart=sh -c 'exec docker container run r.example/shop/web'\n", unknown},
		{"a specifier of the machine", "[Container]\nImage=r.example/%H/web\n", unknown},
		{"the name of an image file", "[Container]\nImage=web.image\n", unknown},
		{"an ID", "[Service]\nExecStart=docker run 3f9c0a71d2be\n", unknown},
		{"a text that can't be read", "Image=busybox\n[", unknown},
	} {
		name := unit.Name("web@shop.service")
		if section, _, _ := strings.Cut(tt.text[1:], "]"); section == "Volume" || section == "Image" {
			name = unit.Name("web-" + strings.ToLower(section) + ".service")
		}
		if got := rules.OfText(name, []byte(tt.text)); got != tt.want {
			t.Errorf("%s: it needs %05b, want %05b", tt.about, got, tt.want)
		}
		if got := (Rules{}).OfText(name, []byte(tt.text)); got != 0 {
			t.Errorf("%s: without rules it needs %s", tt.about, got)
		}
	}
}

func TestGaps(t *testing.T) {
	const text = "[Container]\nImage=busybox\n"
	hash := unit.HashOf([]byte(text))
	rule := func(r *registry.TrustRule) records {
		return records{registry.ImageTrustKey: registry.Encode(&registry.ImageTrust{Rules: []*registry.TrustRule{r}})}
	}
	grant := func(g *registry.Grant) records { return records{registry.GrantKey("shop"): registry.Encode(g)} }
	signed, patterned := rule(&registry.TrustRule{Pattern: "**"}), rule(&registry.TrustRule{Pattern: "**", Identity: "*@example.org", IdentityIsPattern: true})
	limited := records{registry.FileKey(hash): []byte(text + "Volume=a-%i:/a\n[X-Cluster]\nDataMax=1G\n")}
	deployed := records{registry.DeployedKey("shop"): nil}
	for _, tt := range []struct {
		about              string
		uses               records
		control, plain     string // their releases; only plain has units
		ofControl, ofPlain string
	}{
		{"nothing is in use", nil, "0.2", "0.2", "", ""},
		{"the last rule is gone", records{registry.ImageTrustKey: registry.Encode(&registry.ImageTrust{})}, "0.2", "0.2", "", ""},
		{"all are upgraded", patterned, "0.4", "0.4", "", ""},
		{"0.3 has signatures", signed, "0.3", "0.3", "", ""},
		{"and confinement", deployed, "0.3", "0.3", "", ""},
		{"and limits", grant(&registry.Grant{MemoryBytes: 1}), "0.3", "0.2", "", ""},
		{"a unit on 0.2", signed, "0.4", "0.2", "", "signatures"},
		{"metadata is no proof", signed, "0.4", "0.2 lies", "", "signatures"},
		{"a rule for other images", rule(&registry.TrustRule{Pattern: "r.example/**"}), "0.4", "0.2", "", ""},
		{"rules that can't be read", records{registry.ImageTrustKey: []byte("\xff")}, "0.4", "0.2", "", "signatures"},
		{"0.3 would place units on 0.2", signed, "0.3", "0.2", "signatures", "signatures"},
		{"an instance of a deployer's template", deployed, "0.3", "0.2", "confinement", "confinement"},
		{"another set's deployer", records{registry.DeployedKey("blog"): nil}, "0.4", "0.2", "", ""},
		{"a pattern of signers", patterned, "0.3", "0.3", "patterns of signers", "patterns of signers"},
		{"a receiver", records{registry.ReceiverKey("ops"): nil}, "0.2", "0.2", "notifications", ""},
		{"a schedule", records{registry.BackupScheduleKey: nil}, "0.3", "0.3", "scheduled backups of the cluster", ""},
		{"a feature in the text", limited, "0.4", "0.3", "", "DataMax="},
		{"a limit", grant(&registry.Grant{CpuMillis: 1}), "0.2", "0.4", "limits of sets", ""},
		{"a host name is no limit", grant(&registry.Grant{Hosts: []string{"example.org"}}), "0.2", "0.2", "", ""},
		{"isolation", grant(&registry.Grant{Isolated: true}), "0.3", "0.3", "restrictions of sets", ""},
		{"no control machines", grant(&registry.Grant{WorkersOnly: true}), "0.3", "0.4", "restrictions of sets", ""},
		{"a limit of images", grant(&registry.Grant{ImageBytes: 1}), "0.3", "0.4", "restrictions of sets", ""},
	} {
		view := records{
			registry.MachineKey("control"):                   registry.Encode(releases[tt.control]),
			registry.MachineKey("plain"):                     registry.Encode(releases[tt.plain]),
			registry.MemberKey("control"):                    nil,
			registry.FileKey(hash):                           []byte(text),
			registry.UnitKey("web@.service"):                 registry.Encode(&registry.Unit{Set: "shop"}),
			registry.AssignmentKey("plain", "web@1.service"): registry.Encode(&registry.Assignment{File: string(hash), Target: registry.Target_LAUNCHED}),
			registry.AssignmentKey("plain", "web@2.service"): registry.Encode(&registry.Assignment{File: string(hash), Target: registry.Target_GONE}),
		}
		maps.Copy(view, tt.uses)
		askedBy := func(name unit.Name, file unit.Hash) feature.Set {
			return feature.AskedByText(name, view[registry.FileKey(file)])
		}
		check := func(id registry.MachineID, release, lacks, sentence string) {
			got := ""
			for _, gap := range NewGaps(view).OfMachine(id, releases[release], askedBy) {
				got += gap.What
			}
			if lacks == "" {
				sentence = ""
			}
			if got != sentence {
				t.Errorf("%s: %s %q, want %q", tt.about, id, got, sentence)
			}
		}
		check("control", tt.control, tt.ofControl, "is a control machine, but its clusterd is too old to enforce "+tt.ofControl+" in this cluster")
		check("plain", tt.plain, tt.ofPlain, "has web@1.service, but its clusterd is too old to enforce "+tt.ofPlain)
	}
}

func TestRulesThatOnlyAMachineHasAreAGap(t *testing.T) {
	m := &registry.Machine{Facts: map[string]string{FactKeptRules: "r.example/shop/*"}}
	gaps := NewGaps(records{}).OfMachine("m1", m, nil)
	if len(gaps) != 1 || !strings.HasSuffix(gaps[0].What, "restore: r.example/shop/*") {
		t.Errorf("got %v", gaps)
	}
}

func TestOlderControlMachineIgnoresTheDefaultOfMachinesRead(t *testing.T) {
	for _, c := range []struct {
		release         string
		denied, control bool
		gaps            int
	}{
		{"0.3", true, true, 1}, {"0.2", true, true, 1},
		{"0.4", true, true, 0}, {"0.3", false, true, 0}, {"0.3", true, false, 0},
	} {
		view := records{registry.ClusterKey: registry.Encode(&registry.Cluster{MachinesReadDenied: c.denied})}
		if c.control {
			view[registry.MemberKey("m1")] = nil
		}
		if got := NewGaps(view).OfMachine("m1", releases[c.release], nil); len(got) != c.gaps {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
