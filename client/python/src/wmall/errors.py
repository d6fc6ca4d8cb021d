"""The SDK's only exception."""


class WmallError(Exception):
    """A failed call. `code` is the code that the command line reports for the same failure."""

    def __init__(self, code: str, message: str, *, transaction: str | None = None, result: int | None = None) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message
        self.transaction = transaction
        """Id of the transaction, if it has failed on the chain or is in doubt."""
        self.result = result
        """Result code in the receipt of a failed transaction."""
        self.result_name: str | None = None
        """Name of that result code, such as `insufficient_balance`."""
        self.hint: str | None = None
        """What to try after that result."""
        self.in_doubt_until_ms: int | None = None
        """If set, `transaction` may still execute until this block time."""
