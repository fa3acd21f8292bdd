package restic

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func useNewest(t *testing.T) {
	program := needs.Built(t, "../../../bin/restic-newest/restic", "bin/restic-newest")
	t.Setenv("PATH", filepath.Dir(program)+":"+os.Getenv("PATH"))
}

// TestNewestRestic repeats the tests that use the system's restic. Debian 12 has the oldest one supported.
//
//test:slow it runs the real restic
func TestNewestRestic(t *testing.T) {
	useNewest(t)
	t.Run("mistakes", TestMistakesEndWithTheServersReason)
	t.Run("try", TestTry)
	t.Run("revoked key", TestRevokedKeyIsNoAbsentRepository)
	t.Run("unmounted", TestUnmountedRepositoryIsNoEmptyOne)
	t.Run("two keys", TestRepositoryWithTwoKeysIsRepaired)
	t.Run("pruned", TestRepositoryIsPrunedDuringARestore)
	t.Run("locked", TestRepositoryThatIsLockedIsWaitedFor)
	t.Run("namesake", TestRepositoryIsNotPrunedUnderANamesake)
	t.Run("damaged", TestRepositoryWithADamagedDirectoryFailsTheReadBack)
	t.Run("verified", TestVerifyFindsDamage)
	t.Run("repaired", TestBackupAfterARepairStoresMissingDataAgain)
	t.Run("interrupted", interruptedRunHasTheLastError)
}

func s3Error(status int, code, message string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
	}
}

// onS3 returns a repository on a server with this handler; with nil, its port is closed.
func onS3(t *testing.T, handler http.HandlerFunc) *Repository {
	needs.Program(t, "restic", "restic")
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	if handler == nil {
		server.Close()
	}
	const keys = "RESTIC_PASSWORD=horse\nAWS_ACCESS_KEY_ID=AKIA1\nAWS_SECRET_ACCESS_KEY=battery\n"
	r, err := Parse([]byte(keys + "RESTIC_REPOSITORY=s3:" + server.URL + "/bucket"))
	succeeds(t, err)
	r.Urgent = true
	return r
}

//test:slow it runs the real restic
func TestMistakesEndWithTheServersReason(t *testing.T) {
	const mismatch = "The request signature we calculated does not match the signature you provided"
	for want, server := range map[string]http.HandlerFunc{
		mismatch:                      s3Error(403, "SignatureDoesNotMatch", mismatch),
		"'$AWS_ACCESS_KEY_ID' is not": s3Error(403, "InvalidAccessKeyId", "The key 'AKIA1' is not valid"),
		"its bucket does not exist":   s3Error(404, "NoSuchBucket", "The specified bucket does not exist"),
		"connection refused":          nil,
	} {
		err := onS3(t, server).Try(t.Context(), time.Minute)
		if !errors.Is(err, ErrNoRepository) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an end before the timeout, with %q", err, want)
		}
	}
}

//test:slow it runs the real restic
func TestTry(t *testing.T) {
	r, _ := newRealRepository(t)
	r.Urgent = true
	succeeds(t, r.Try(t.Context(), time.Minute))
	r.values[passwordVariable] = "mule"
	if err := r.Try(t.Context(), time.Minute); !IsWrongPassword(err) {
		t.Errorf("with a wrong password: %v", err)
	}
	empty := t.TempDir()
	r.values[repositoryVariable] = empty
	if err := r.Try(t.Context(), time.Minute); err != nil || filesLike(empty+"/*") != nil {
		t.Errorf("a new location: %v, with the files %s", err, filesLike(empty+"/*"))
	}
	r = onS3(t, nil)
	r.values["AWS_DEFAULT_REGION"] = "eu" // restic then retries in silence
	if err := r.Try(t.Context(), 2*time.Second); !strings.Contains(fmt.Sprint(err), "connection refused") {
		t.Errorf("a closed port: %v", err)
	}
}

func interruptedRunHasTheLastError(t *testing.T) {
	timeout := errors.New("no answer")
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	var asked atomic.Bool
	r := onS3(t, func(w http.ResponseWriter, request *http.Request) {
		if asked.Swap(true) {
			cancel(timeout)
		}
		s3Error(409, "OperationAborted", "The bucket is being moved")(w, request)
	})
	if _, err := r.Files(ctx); !errors.Is(err, timeout) || !strings.Contains(err.Error(), "is being moved") {
		t.Error(err)
	}
}
