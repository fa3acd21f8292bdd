package identity

import (
	"errors"
	"net/http"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// cannotRenewByJoin recognises a control machine that lacks renewal by token. Older release: it
// takes the request for the join of a second machine with the same id, and says so in words only.
func cannotRenewByJoin(err error) bool {
	var answer *api.Problem
	return errors.As(err, &answer) && answer.Status == http.StatusConflict && answer.ID != api.MachineIDTaken &&
		strings.HasPrefix(answer.Message, "join: machine id ")
}
