package mutants

import "cmp"

// mutant is the product with one thing broken.
type mutant struct {
	what     string // what it does wrong
	file     string // from the top of the source
	old, new string // text of it, which is there once
	seed     uint64 // that catches it
	tale     tale   // that the seed is one of; zero: TestCluster
	// test is set instead for a rule that the simulation can't reach. It is in the file's package.
	test string
}

// tale is a test of the simulation.
type tale string

const (
	changes     tale = "TestMachinesChange"
	data        tale = "TestUnitsKeepTheirData"
	copies      tale = "TestOneWriterAndTheNewestCopy"
	oneInstant  tale = "TestKeysAndOrdersGoBackToOneInstant"
	groups      tale = "TestGroupsStayWhole"
	joins       tale = "TestJoinedVolumeFailsOver"
	disks       tale = "TestVolumesOutliveTheirDisks"
	operations  tale = "TestOperationsAreFinishedOrUndone"
	reverts     tale = "TestRevertedPrimaryLooksFirst"
	successor   tale = "TestCutOffSuccessorBecomesAStandby"
	orphan      tale = "TestStandbyOutlivesPrimaryAndRegistry"
	updates     tale = "TestUpdatesKeepInstances"
	releases    tale = "TestReleasesEndWhole"
	overlaps    tale = "TestVersionSettlesOnce"
	badVersions tale = "TestBadVersionStaysSmall"
	verdicts    tale = "TestVerdictsHaveEvidence"
	handovers   tale = "TestOneCopyAlwaysServes"
	stopsFirst  tale = "TestPlannedMovesStopFirst"
	drains      tale = "TestDrainsKeepAnInstance"
	quorums     tale = "TestStoreKeepsItsMajority"
	losses      tale = "TestSurvivalComesTrue"
	confirms    tale = "TestConfirmedWritesSurvive"
	grants      tale = "TestStandbysGrantTheLease"
	twoCopies   tale = "TestConfirmedWritesAreOnTwoMachines"
	stalls      tale = "TestPrimaryIsReplacedOnlyForItsOwnFault"
	pairs       tale = "TestTwoMachinesKeepTheVolumeOnTheFirst"
	floors      tale = "TestNobodyBelowTheFloorLeads"
	networks    tale = "TestAddressesAreGivenOnce"
)

// simulation is the name of the test that the mutant's seed belongs to.
func (m mutant) simulation() string { return string(cmp.Or(m.tale, "TestCluster")) }

// Seeds returns the seeds with which a test of package sim catches mutants, one for each mutant.
func Seeds(test string) []uint64 {
	var seeds []uint64
	for _, m := range mutants {
		if m.test == "" && m.simulation() == test {
			seeds = append(seeds, m.seed)
		}
	}
	return seeds
}
