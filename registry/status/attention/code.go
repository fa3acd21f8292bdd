package attention

import (
	"strings"

	"github.com/clusterd/clusterd/registry/ingress"
)

// Code says what kind of problem a [Problem] is. Programs may compare it, so a code keeps its
// spelling and its meaning. The manual lists all codes.
type Code string

// The codes of units.
const (
	CodeUnitBroken    Code = "unit-unreadable"
	CodeUnitPending   Code = "unit-pending"
	CodeUnitFailed    Code = "unit-failed"
	CodeUnitDead      Code = "unit-dead"
	CodeOutputBlocked Code = "unit-output-blocked"
	CodeUnitUnhealthy Code = "unit-unhealthy"
	CodeCrashLoop     Code = "unit-crash-loop"
	CodeRestarted     Code = "unit-restarted"
	CodeOutOfMemory   Code = "unit-out-of-memory"
	CodeUnitStarting  Code = "unit-starting"
	CodeUnitStuck     Code = "unit-stuck"
	CodeUnitHeld      Code = "unit-held"
	CodeRolledBack    Code = "unit-rolled-back"
	CodeOldSecret     Code = "unit-old-secret"
	CodeOpenAccess    Code = "unit-open-access"
)

// The codes of machines.
const (
	CodeMachineAbsent      Code = "machine-absent"
	CodeMachineDead        Code = "machine-dead"
	CodeMachineRebooting   Code = "machine-rebooting"
	CodeMachineStore       Code = "machine-store"
	CodeMachineSettings    Code = "machine-settings"
	CodeMachineDisk        Code = "machine-disk"
	CodeMachineCertificate Code = "machine-certificate"
	CodeMachinePath        Code = "machine-path"
	CodeMachineProtection  Code = "machine-protection"
	CodeMachineService     Code = "machine-service"
)

// The codes of sites, routes and networks.
const (
	CodeSiteDown         Code = "site-down"
	CodeSiteWrites       Code = "site-takes-no-writes"
	CodeSiteDoubtful     Code = "site-may-be-down"
	CodeSitePartlyDown   Code = "site-partly-down"
	CodeSiteStarting     Code = "site-starting"
	CodeSiteStopped      Code = "site-stopped"
	CodeRoute            Code = "route"
	CodeRouteCertificate Code = "route-certificate"
	CodeIngress          Code = "ingress"
	CodeNetwork          Code = "network"
)

// The codes of data.
const (
	CodeVolumeNoPrimary   Code = "volume-no-primary"
	CodeVolumeLost        Code = "volume-lost"
	CodeVolumeDiverged    Code = "volume-diverged"
	CodeVolumeStandby     Code = "volume-standby"
	CodeVolumeUnconfirmed Code = "volume-unconfirmed"
	CodeVolumeSpace       Code = "volume-space"
	CodeVolumeDisk        Code = "volume-disk"
	CodeVolumeOperation   Code = "volume-operation"
	CodeVolumeSetup       Code = "volume-setup"
	CodeBackup            Code = "backup"
	CodeBackupMissing     Code = "backup-missing"
	CodeRepository        Code = "backup-repository"
)

// The other codes.
const (
	CodeRelease           Code = "release-failed"
	CodeSetEnd            Code = "set-not-removed"
	CodeImage             Code = "image-copies"
	CodeReceiver          Code = "receiver"
	CodeKeys              Code = "keys"
	CodePersonCertificate Code = "operator-certificate"
	CodeStoreSilent       Code = "store-silent"
	CodeUnknown           Code = "unknown"
)

// Severity says how urgent a problem is.
type Severity string

// The severities.
const (
	SeverityError     Severity = "error" // something doesn't work at all
	SeverityWarning   Severity = "warning"
	SeverityUndecided Severity = "undecided" // it may end by itself
)

func (p Problem) severity() Severity {
	switch {
	case p.Undecided:
		return SeverityUndecided
	case p.Bad:
		return SeverityError
	}
	return SeverityWarning
}

// codeOfCopies goes by the first word of a [api.CopyProblem]'s kind; the others name machines and snapshots.
func codeOfCopies(kind string) Code {
	switch first, _, _ := strings.Cut(kind, " "); first {
	case "holder":
		return CodeVolumeNoPrimary
	case "restore", "held", "unlisted":
		return CodeVolumeLost
	case "branches", "kept":
		return CodeVolumeDiverged
	case "standby", "standbys", "sender", "service", "grant", "pair":
		return CodeVolumeStandby
	case "fewer", "none", "paused", "unconfirmed":
		return CodeVolumeUnconfirmed
	case "room", "limit":
		return CodeVolumeSpace
	case "pool", "stall", "damage", "damaged", "scrub":
		return CodeVolumeDisk
	case "operation", "stuck", "failed", "removal":
		return CodeVolumeOperation
	case "backup", "old":
		return CodeBackup
	}
	return CodeVolumeSetup
}

// codeOfSite goes by the words with which a site's problem begins.
func codeOfSite(state string) Code {
	switch state {
	case mayBeDown:
		return CodeSiteDoubtful
	case takesNoWrites:
		return CodeSiteWrites
	case partlyDown:
		return CodeSitePartlyDown
	}
	return CodeSiteDown
}

func codeOfRoute(p ingress.Problem) Code {
	switch {
	case strings.HasPrefix(p.Kind, ingress.ProblemCertificate):
		return CodeRouteCertificate
	case strings.HasPrefix(p.Kind, ingress.ProblemIngress):
		return CodeIngress
	}
	return CodeRoute
}
