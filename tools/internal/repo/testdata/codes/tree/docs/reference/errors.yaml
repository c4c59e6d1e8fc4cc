- text: "# Errors"
  codes:
    - code: good
      status: [404, 503]
      advice: Text.
    - code: busy
      status: [409]
      advice: Text.
      causes:
        - titles: [stopping, restoring]
          advice: Text.
    - code: no-status
      advice: Text.
    - code: chosen
      advice: Text.
    - code: only-tested
      status: [409]
      advice: Text.
