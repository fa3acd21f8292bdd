package server

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// confinedBase is the smallest unit that a deployer may run. What a test adds begins in line 4.
const confinedBase = "[Container]\nImage=busybox\nUserNS=auto\n"

// intoSet is a request that puts units into a set; their names and texts alternate.
func intoSet(set string, namesAndTexts ...string) api.Apply {
	a := api.Apply{Files: map[unit.Hash][]byte{}}
	for i := 0; i < len(namesAndTexts); i += 2 {
		text := []byte(namesAndTexts[i+1])
		a.Files[unit.HashOf(text)] = text
		a.Changes = append(a.Changes, api.Change{Name: unit.Name(namesAndTexts[i]), File: unit.HashOf(text), Set: set, Replace: true})
	}
	return a
}

func (r *rig) mustApplyAll(requests ...api.Apply) {
	r.t.Helper()
	for _, a := range requests {
		_, err := r.client.Apply(r.ctx, a)
		must(r.t, err)
	}
}

// agreesTo gives all further calls the consent to some losses.
func (r *rig) agreesTo(subjects api.Subjects) {
	r.ctx = api.WithConsent(r.ctx, api.Consent{Subjects: subjects})
}

func (r *rig) volumeOwner(volume string) string {
	found, err := r.store.Range(r.ctx, registry.Single(registry.VolumeOwnerKey(volume)))
	if must(r.t, err); len(found.Records) == 0 {
		return ""
	}
	owner, err := registry.Decode[registry.Owner](found.Records[0])
	must(r.t, err)
	return owner.GetSet()
}

func TestDeployersUnitsAreConfined(t *testing.T) {
	const plain = "[Service]\nExecStart=/bin/true\n"
	r := newRig(t)
	r.put(registry.VolumeKey(machineA, "old"), &registry.Volume{})
	r.put(registry.VolumeKey(machineA, "granted"), &registry.Volume{})
	r.put(registry.VolumeOwnerKey("granted"), &registry.Owner{Set: "shop"})
	r.put(registry.SecretKey("key"), &registry.Secret{Revision: 1, Kept: []uint64{1}, Set: "shop"})
	r.put(registry.SecretKey("unowned"), &registry.Secret{Revision: 1, Kept: []uint64{1}})
	r.put(registry.GrantKey("shop"), &registry.Grant{Ports: []*registry.PortRange{{First: 8080, Last: 8081, Protocol: "tcp"}}})
	r.assign(machineA, "stray.service", registry.Target_LAUNCHED)
	r.mustApplyAll(
		intoSet("hidden", "vault.service", confinedBase+"ContainerName=safe\nVolume=coins:/x\n[X-Cluster]\nName=teller\n[Unit]\nWants=wanted.service\n",
			"vault-network.service", "[Network]\nNetworkName=inner\n", "clerk@.service", confinedBase),
		intoSet("shop-test", "shop-test-web.service", confinedBase+"[X-Cluster]\nAppliedAs=shop-test\n"),
		intoSet("", "loose.service", confinedBase+"Volume=named:/x\n"),
		intoSet("shop", "tool.service", plain+"# first\n", "tool@.service", plain, "old-volume.service", "[Volume]\nVolumeName=old\n",
			"part@.service", confinedBase+"Volume=%i:/x\n"),
		intoSet("shop", "tool.service", plain))
	web := func(lines string) api.Apply { return intoSet("shop", "web.service", confinedBase+lines) }
	one := func(c api.Change) api.Apply { return api.Apply{Changes: []api.Change{c}} }
	ci := r.deployer("shop", "shop-staging")
	for _, tt := range []struct {
		about   string
		request api.Apply
		want    string // the exit code, and the beginning of the message
	}{
		{"a unit of another application", intoSet("shop", "vault.service", confinedBase), "5 vault.service: the name is taken"},
		{"a unit of no set", intoSet("shop", "loose.service", confinedBase), "5 loose.service: the name is taken"},
		{"a unit that only a machine has", intoSet("shop", "stray.service", confinedBase), "5 stray.service: the name is taken"},
		{"destroying another's", one(api.Change{Name: "vault.service", Target: api.TargetGone}), "4 vault.service"},
		{"another's template", one(api.Change{Name: "clerk@1.service", Target: api.TargetLaunched, Set: "shop"}), "4 clerk@1.service"},
		{"an instance beside another's template", intoSet("shop", "clerk@1.service", confinedBase), "5 clerk@1.service: the name is taken"},
		{"into another set", intoSet("hidden", "web.service", confinedBase), "5 web.service: hidden is not an application of yours"},
		{"into no set", intoSet("", "web.service", confinedBase), "5 web.service: a deployer's unit must belong to an application"},
		{"another's DNS name, in capitals", intoSet("shop", "Vault@1.service", confinedBase), "5 Vault@1.service: the name vault is taken"},
		{"another's Name=", web("[X-Cluster]\nName=teller\n"), "5 web.service:5: the name teller is taken"},
		{"a name that another unit would start", intoSet("shop", "wanted.service", confinedBase), "5 wanted.service: the name wanted is taken"},
		{"a name with another's prefix", intoSet("shop", "shop-test-db.service", confinedBase), "5 shop-test-db.service: the name shop-test-db is taken"},
		{"another's prefix", web("[X-Cluster]\nAppliedAs=shop-test\n"), "5 web.service:5: AppliedAs=shop-test is not the unit's application"},
		{"a machine's unit, by a unit with its name", intoSet("shop", "own-of-A.service", confinedBase, "own-of-A.timer", "[Timer]\nOnCalendar=daily\n"), "5 own-of-A.service: machine alpha has a unit of that name"},
		{"another's container name", web("ContainerName=safe\n"), "5 web.service:4: the container name safe is taken"},
		{"another's network", intoSet("shop", "my-network.service", "[Network]\nNetworkName=inner\n"), "5 my-network.service:2: the network inner is taken"},
		{"another's network file", web("Network=vault.network\n"), "5 web.service:4: vault-network.service is not a unit of the application shop"},
		{"another's volume", web("Volume=coins:/x\n"), "5 web.service:4: the volume coins does not belong"},
		{"a volume that exists", web("Volume=old:/x\n"), "5 web.service:4: the volume old does not belong"},
		{"the same through an admin's file", web("Volume=old.volume:/x\n"), "5 web.service:4: the volume old does not belong"},
		{"the same through an instance", one(api.Change{Name: "part@old.service"}), "5 part@old.service:4: the volume old does not belong"},
		{"a volume that a unit of no set names", web("Volume=named:/x\n"), "5 web.service:4: the volume named does not belong"},
		{"a secret of no set", web("Secret=unowned\n"), "5 web.service:4: the application shop has no secret unowned"},
		{"a secret that only a machine may have", web("Secret=unset\n"), "5 web.service:4: the application shop has no secret unset"},
		{"a port beyond the grant", web("PublishPort=8081-8082:80-81\n"), "5 web.service:4: the port 8081-8082/tcp is not granted"},
		{"another protocol", web("PublishPort=8080:80/udp\n"), "5 web.service:4: the port 8080/udp is not granted"},
		{"another's unit in a key", web("[X-Cluster]\nReplaces=vault.service\n"), "5 web.service:5: vault.service is not a unit of the application shop"},
		{"a machine's unit in a key", web("[Unit]\nOnFailure=reboot.target\n"), "5 web.service:5: reboot.target is not a unit of the application shop"},
		{"a file by its hash", one(api.Change{Name: "web.service", File: unit.HashOf([]byte(plain)), Set: "shop"}), "5 web.service: a deployer may run only containers"},
		{"an admin's earlier version", one(api.Change{Name: "tool.service", Version: 1}), "5 tool.service: a deployer may run only containers"},
		{"an instance of an admin's template", one(api.Change{Name: "tool@1.service"}), "5 tool@1.service: a deployer may run only containers"},
		{"an admin's unit into the other application", one(api.Change{Name: "tool.service", Set: "shop-staging"}), "5 tool.service: a deployer may run only containers"},
		{"another image for an admin's unit", one(api.Change{Name: "tool.service", Images: map[string]string{"x": "sha256:" + strings.Repeat("0", 64)}}), "5 tool.service: a deployer"},

		{"an admin's unit, unchanged", intoSet("shop", "tool.service", plain), "0"},
		{"its own prefix", intoSet("shop-staging", "shop-staging-web.service", confinedBase+"[X-Cluster]\nAppliedAs=shop-staging\n"), "0"},
		{"starting an admin's unit", one(api.Change{Name: "tool.service", Target: api.TargetLaunched}), "0"},
		{"an instance of its own template", one(api.Change{Name: "part@new.service", Target: api.TargetLaunched}), "0"},
		{"all that is its own", intoSet("shop", "data-volume.service", "[Volume]\n", "shop-network.service", "[Network]\n", "web.timer", "[Timer]\nOnCalendar=daily\n",
			"web.service", confinedBase+"Volume=data.volume:/a\nVolume=granted:/b\nNetwork=shop.network\nSecret=key\nPublishPort=8080:80\n[Unit]\nAfter=tool.service\n"), "0"},
		{"a volume of its other set", intoSet("shop-staging", "copy.service", confinedBase+"Volume=systemd-data:/x\n"), "5 copy.service:4: the volume systemd-data does not belong"},
	} {
		for _, dry := range []bool{true, false} {
			var err error
			if dry {
				_, err = ci.DryRunApply(r.ctx, tt.request)
			} else {
				_, err = ci.Apply(r.ctx, tt.request)
			}
			got := fmt.Sprint(api.ExitCode(err), " ", err)
			if !strings.HasPrefix(got, tt.want) || strings.Contains(got, "hidden") && !strings.Contains(tt.want, "hidden") {
				t.Errorf("%s (dry run: %v): got %q, want %q", tt.about, dry, got, tt.want)
			}
		}
	}
	// verify finds the set by itself, and keeps what is not confined from the machines.
	files := []api.VerifyFile{{Name: "web.service", File: []byte(confinedBase + "Volume=coins:/x\nNetwork=host\n")}, {Name: "tool.service", File: []byte(plain)}}
	verified, err := api.VerifyConfinedCall.Do(r.ctx, ci, api.ConfinedRequest{Files: files})
	if must(t, err); verified.Set != "shop" || len(verified.Refused) != 2 || verified.Refused[0].Line != 4 || verified.Refused[1].Line != 5 {
		t.Errorf("verify: got %+v, want lines 4 and 5 of web.service in shop", verified)
	}
	if _, err := ci.Verify(r.ctx, api.VerifyRequest{Files: files[:1]}, io.Discard); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("verify on a machine: got %v, want a refusal", err)
	}
	if _, err := ci.Verify(r.ctx, api.VerifyRequest{Files: files[1:]}, io.Discard); err != nil {
		t.Errorf("verify an admin's unit that is unchanged: %v", err)
	}
	if got := r.unit("part@new.service").GetSet(); got != "shop" {
		t.Errorf("a new instance is in the set %q, want its template's", got)
	}
	for volume, want := range map[string]string{"coins": "hidden", "systemd-data": "shop", "new": "shop", "old": "", "named": ""} {
		if got := r.volumeOwner(volume); got != want {
			t.Errorf("the volume %s belongs to %q, want %q", volume, got, want)
		}
	}
}

func TestOneOfSeveralDeployersGetsAName(t *testing.T) {
	r := newRig(t)
	exits := make([]int, 6)
	var running sync.WaitGroup
	for i := range exits {
		set := fmt.Sprint("set", i)
		client := r.deployer(set)
		_, err := client.Version(r.ctx) // connects, so that the changes arrive together
		must(t, err)
		running.Go(func() {
			_, err := client.Apply(r.ctx, intoSet(set, set+".service", confinedBase+"ContainerName=shared\n"))
			exits[i] = api.ExitCode(err)
		})
	}
	running.Wait()
	if got := fmt.Sprint(exits); strings.Count(got, "0") != 1 || strings.Count(got, "5") != len(exits)-1 {
		t.Errorf("the exit codes are %s, want one 0, and 5 for the others", got)
	}
}

// No engine runs here, so the first release stays under way, and its units have no records.
func TestReleaseUnderWayHoldsItsNames(t *testing.T) {
	r := newRig(t)
	r.put(registry.LeaderKey, version.Current.Candidate(machineA, "boot"))
	release := func(set string, name unit.Name, lines string) string {
		text := []byte(confinedBase + lines)
		_, err := api.ReleaseCall.At(set).Do(r.ctx, r.deployer(set), api.ReleaseRequest{
			Units: []api.ReleaseUnit{{Name: name, File: unit.HashOf(text), Start: true}}, Files: map[unit.Hash][]byte{unit.HashOf(text): text}})
		return fmt.Sprint(api.ExitCode(err), " ", err)
	}
	for _, tt := range []struct {
		set         string
		name        unit.Name
		lines, want string
	}{
		{"shop", "web.service", "ContainerName=front\nVolume=data:/x\n", "0"},
		{"shop", "web.service", "ContainerName=front\nVolume=data:/y\n", "0"},
		{"blog", "web.service", "", "5 web.service: the name web is taken"},
		{"blog", "blog.service", "ContainerName=front\n", "5 blog.service:4: the container name front is taken"},
		{"blog", "blog.service", "Volume=data:/x\n", "5 blog.service:4: the volume data does not belong"},
		{"blog", "blog.service", "Volume=/srv:/x\n", "5 blog.service:4: a deployer may not mount /srv"},
	} {
		if got := release(tt.set, tt.name, tt.lines); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s of %s with %q: got %q, want %q", tt.name, tt.set, tt.lines, got, tt.want)
		}
	}
	if got := r.volumeOwner("data"); got != "shop" {
		t.Errorf("the volume belongs to %q, want shop", got)
	}
}
