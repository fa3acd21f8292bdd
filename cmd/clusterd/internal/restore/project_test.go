package restore

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// TestBackupWithAComposeProjectRestoresWhole: see ../../testdata/README.md. No check depends on
// today's date.
func TestBackupWithAComposeProjectRestoresWhole(t *testing.T) {
	saved := storedBackup(t, "11b9379f.backup")
	got := restored(t, saved)
	lasting := []string{"files", "units", "machines", "secrets", "sets", "networks", "datasets", "images", "certificates"}
	for _, rec := range saved.Records {
		if strings.HasPrefix(rec.Key, registry.ImageMachinesPrefix) && strings.Contains(rec.Key, "/reports/") {
			if got[rec.Key] != nil {
				t.Errorf("%s is restored, though only its machine knows whether it still has the image", rec.Key)
			}
			continue
		}
		if kind, _, _ := strings.Cut(rec.Key, "/"); slices.Contains(lasting, kind) && !bytes.Equal(got[rec.Key], rec.Value) {
			t.Errorf("%s is not as it was", rec.Key)
		}
	}
	// read decodes the first record with a prefix, and returns its key.
	read := func(prefix string, into proto.Message) string {
		t.Helper()
		i := slices.IndexFunc(saved.Records, func(rec registry.Record) bool { return strings.HasPrefix(rec.Key, prefix) })
		if i < 0 {
			t.Fatalf("no record begins with %s", prefix)
		}
		key := saved.Records[i].Key
		must(t, proto.Unmarshal(got[key], into))
		return key
	}
	var set registry.Set
	var network registry.Network
	var dataset registry.Dataset
	var image registry.Image
	var ingress registry.Ingress
	read(registry.SetKey("book"), &set)
	read(registry.NetworksPrefix, &network)
	read(registry.DatasetsPrefix, &dataset)
	read(registry.ImageRecordsPrefix, &image)
	read(registry.IngressKey, &ingress)

	var authority registry.Sealed
	var host registry.HostCertificate
	authorityKey, hostKey := read(registry.CertificatesPrefix+"authority", &authority), read(registry.CertificatesPrefix+"hosts/", &host)
	unseal := func(key string, sealed []byte) tls.Certificate {
		t.Helper()
		text, err := boxOf(t, saved).Open(key, 0, sealed)
		must(t, err)
		pair, err := tls.X509KeyPair(text, text)
		must(t, err)
		return pair
	}
	site := unseal(hostKey, host.Sealed).Leaf
	must(t, site.CheckSignatureFrom(unseal(authorityKey, authority.Text).Leaf))

	is := fmt.Sprintf("release %d added %d units on %v; %v has %d standby, backed up %v; %d copies of %s; %v at %v",
		set.Releases[0].Number, set.Releases[0].Added, network.Blocks, dataset.Volumes, len(dataset.Standbys), dataset.Backup.GetCalendars(),
		image.Copies, image.Name, site.DNSNames, ingress.Addresses)
	const want = "release 1 added 3 units on [10.60.104.0/21]; [book_data] has 1 standby, backed up [yearly]; 3 copies of docker.io/library/book:1; [book.example.test] at [10.77.0.200/24]"
	if is != want {
		t.Errorf("got  %s\nwant %s", is, want)
	}
}

// TestBackupOfTheFourthReleaseRestoresWhole: see ../../testdata/README.md.
func TestBackupOfTheFourthReleaseRestoresWhole(t *testing.T) {
	saved := storedBackup(t, "0a82093c.backup")
	got := restored(t, saved)
	for _, tt := range []struct {
		prefix string
		into   proto.Message
		has    string
	}{
		{registry.DeclarationsKey, &registry.Declarations{}, "allow=192.0.2.0/24"},
		{registry.GrantKey("wiki"), &registry.Grant{}, "isolated:true"},
		{registry.BackupScheduleKey, &registry.BackupSchedule{}, `secret:"offsite"`},
		{registry.SetKey("book"), &registry.Set{}, `compose_file:"compose.yaml"`},
		{registry.DatasetsPrefix, &registry.Dataset{}, `volumes:"book_data"`},
	} {
		i := slices.IndexFunc(saved.Records, func(r registry.Record) bool { return strings.HasPrefix(r.Key, tt.prefix) })
		if i < 0 {
			t.Fatalf("no record begins with %s", tt.prefix)
		}
		must(t, proto.Unmarshal(got[saved.Records[i].Key], tt.into))
		if !strings.Contains(fmt.Sprint(tt.into), tt.has) || len(tt.into.ProtoReflect().GetUnknown()) > 0 {
			t.Errorf("%s lacks %s, or has unknown fields: %v", tt.prefix, tt.has, tt.into)
		}
	}
}
