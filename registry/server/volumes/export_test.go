package volumes

import (
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
)

func TestOlderMachineIsNamed(t *testing.T) {
	older := api.Within("m2", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, `{"error":{"exit":1,"message":"`+r.URL.Path+api.NoSuchPath+`"}}`, http.StatusNotFound)
	}))
	v := api.Volume{Name: "pgdata", Hostname: "m2"}
	err := holderError(v, calls.LocalCheckVolumeImportCall.At(v.Name).Send(t.Context(), older, api.VolumeImport{}))
	if api.IDOf(err) != api.OlderClusterd || !strings.Contains(err.Error(), "machine m2") || strings.Contains(err.Error(), "control") {
		t.Errorf("got %v", err)
	}
}
