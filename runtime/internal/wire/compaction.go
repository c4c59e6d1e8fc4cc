package wire

// FeatureRangeCompaction means that a TaskManager honors Fold.Only.
const FeatureRangeCompaction = "range-compaction"
