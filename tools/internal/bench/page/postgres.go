package page

// PostgresRun compares exactly-once output to PostgreSQL.
type PostgresRun struct {
	Versions string        `json:"versions"`
	Machine  string        `json:"machine"`
	Rows     []PostgresRow `json:"rows"`
}

// PostgresRow is the result for one kind of table.
type PostgresRow struct {
	Table string        `json:"table"`
	Weir  PostgresRates `json:"weir"`
	Flink PostgresRates `json:"flink"`
}

// PostgresRates are the rows that one system wrote per CPU-second.
type PostgresRates struct {
	PerCPUSecond float64 `json:"perCPUSecond"`
	WithDatabase float64 `json:"perCPUSecondWithDatabase"`
}
