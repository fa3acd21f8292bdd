package oracle

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	"sigs.k8s.io/yaml"
)

// untried has the keys that no project can use, by reason.
var untried = map[string]string{
	"clusterctl refuses them":                                "models pid pre_start privileged provider use_api_socket",
	"compose-go's schema refuses them":                       "dockerfile log_driver log_opt name net volume_driver",
	"they are for Windows":                                   "cpu_count cpu_percent credential_spec",
	"docker needs certain hardware, a certain kernel or XFS": "blkio_config cpu_rt_period cpu_rt_runtime gpus storage_opt",
	"our version of Compose lacks them":                      "umask",
}

func own(t *testing.T) []*Project {
	t.Helper()
	projects, err := Own(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return projects
}

func TestOwnProjectsUseEveryKey(t *testing.T) {
	used := map[string]bool{}
	for _, p := range own(t) {
		text, err := os.ReadFile(filepath.Join(p.Root, p.File))
		if err != nil {
			t.Fatal(err)
		}
		var file struct {
			Services map[string]map[string]json.RawMessage
		}
		if err := yaml.Unmarshal(text, &file); err != nil {
			t.Fatal(err)
		}
		for _, service := range file.Services {
			for key := range service {
				used[key] = true
			}
		}
	}
	var excused []string
	for _, keys := range untried {
		excused = append(excused, strings.Fields(keys)...)
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[types.ServiceConfig]()) {
		key, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		isKey := key != "" && key != "-" && key[0] != '#'
		if isKey && used[key] == slices.Contains(excused, key) {
			t.Errorf("the key %s must be either in projects.txtar or in untried", key)
		}
	}
}

func TestOwnProjectsFitIntoOneBatch(t *testing.T) {
	if batches := Batches(own(t), 100); len(batches) != 1 {
		t.Errorf("%s disturbs another project", batches[1][0].Name)
	}
}

// A report in which nothing has run or changed would agree with a product that does nothing.
func TestRecordedReportsShowEveryServiceAndStep(t *testing.T) {
	for _, p := range own(t) {
		text, err := os.ReadFile("testdata/" + p.Name + ".docker")
		if err != nil {
			t.Fatal(err)
		}
		h, err := ParseHistory(string(text))
		if err != nil || h.String() != string(text) {
			t.Fatalf("%s: not the same after a round trip: %v", p.Name, err)
		}
		for _, s := range p.services() {
			version := Key{Service: s.Name}
			version.Kind, version.Subject = "variable", "PROBE_VERSION"
			got := h[Up][version] + h[Restart][version] + h[Update][version] + h[Down][version]
			if got != `"1""1""2"` && !p.isAwaited(s.Name, types.ServiceConditionCompletedSuccessfully) {
				t.Errorf("%s of %s has the versions %s; run make test-all TESTS=TestDockerReports ARGS=-record-docker", s.Name, p.Name, got)
			}
		}
	}
}
