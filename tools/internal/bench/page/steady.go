package page

// SteadyRun compares the cost of keeping up with fixed rates.
type SteadyRun struct {
	Versions string      `json:"versions"`
	Machine  string      `json:"machine"`
	Rows     []SteadyRow `json:"rows"`

	// Many is the cost of Jobs jobs on one Weir server, each with JobRate records a second.
	Many    SteadyCost `json:"many"`
	Jobs    int        `json:"jobs"`
	JobRate int        `json:"jobRate"`
}

// SteadyRow is the result at one rate, in records a second.
type SteadyRow struct {
	Rate  float64    `json:"rate"`
	Weir  SteadyCost `json:"weir"`
	Flink SteadyCost `json:"flink"`
}

// SteadyCost is the result of one system.
type SteadyCost struct {
	Cores       float64 `json:"cores"`
	BrokerCores float64 `json:"brokerCores"`
	Delay       float64 `json:"medianDelayMillis"`
}

// WithBroker returns the cores of the system and the broker together.
func (c SteadyCost) WithBroker() float64 { return c.Cores + c.BrokerCores }

// Table returns the run as it appears on the results page.
func (r SteadyRun) Table() (string, error) { return renderPart("steady", r) }
